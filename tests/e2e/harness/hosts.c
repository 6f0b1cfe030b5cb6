/* A library for LD_PRELOAD that resolves names only from the file that TEST_HOSTS_FILE names.
 * Each line of the file is "ADDRESS NAME". */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                struct addrinfo **result) {
    FILE *file = fopen(getenv("TEST_HOSTS_FILE"), "re");
    if (file == NULL) {
        return EAI_SYSTEM;
    }

    char address[64];
    char name[256];
    while (host != NULL && fscanf(file, "%63s %255s", address, name) == 2) {
        if (strcmp(name, host) == 0) {
            host = address;
            break;
        }
    }
    fclose(file);

    /* Any other name fails without a DNS query. */
    struct addrinfo numeric = hints != NULL ? *hints : (struct addrinfo){0};
    numeric.ai_flags |= AI_NUMERICHOST;

    __typeof__(getaddrinfo) *original = dlsym(RTLD_NEXT, "getaddrinfo");
    return original(host, service, &numeric, result);
}
