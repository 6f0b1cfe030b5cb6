/* Sets apart code that a node at rest does not run. Linux maps a program in steps of 64 KiB, so code between the used functions counts as memory
 * of the process. The patterns are parts of mangled names; one that no longer matches costs nothing but that memory.
 *
 * Cargo does not see changes of this file: touch src/main.rs. `tests/bench/cluster small` shows their effect. */
SECTIONS {
    .text.apart : {
        /* The balancer. */
        *(.text.*tocsin_lb* .text.*pingora*)
        /* Commands. */
        *(.text.*amtool* .text.*migrate* .text.*tocsin*demo* .text.*clap_mangen*)
        /* Pages. */
        *(.text.*tocsin_node2ui* .text.*tocsin_node..ui*)
        /* What only some configurations use. */
        *(.text.*kafka* .text.*rsasl* .text.*tocsin_node*exporter*)
        *(.text.*smtp* .text.*lettre* .text.*notify*email*)
        *(.text.*notify*jira* .text.*notify*slack* .text.*aws*)
        *(.text.*regex_syntax* .text.*regex_automata* .text.*aho_corasick*)
        *(.text._ZN2h2* .text.*$h2..*)
        /* Reports of defects. */
        *(.text.*gimli* .text.*fmt..Debug*)
        /* Stable sorts: a copy for each kind of list, which short lists do not need. */
        *(.text.*slice4sort*stable*)
        /* A copy for each type, of which a node uses few. */
        *(.text.*serde_core* .text.*serde_json*)
    }
} INSERT AFTER .text;
