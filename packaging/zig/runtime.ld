/* Zig compiles its start files and its unwinder into its cache, with paths of the build host in
   their debug sections. Those paths would change the build ID and the debug package. */
SECTIONS {
    /DISCARD/ : { *zig-cache/*(.debug_*) }
} INSERT AFTER .text;
