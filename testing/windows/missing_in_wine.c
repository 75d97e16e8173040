// Supplies the parts of Windows that Wine 8 lacks, and that every program with QUIC needs. It is built as
// bcryptprimitives.dll, because Rust's standard library loads that DLL for `ProcessPrng`.
//
// quinn-udp also enables ECN, and reads IPV6_V6ONLY of IPv4 sockets. Wine refuses both, so this DLL replaces the
// program's imports of `setsockopt` and `getsockopt`.
#include <winsock2.h>

#include <ntsecapi.h>
#include <string.h>
#include <windows.h>
#include <ws2tcpip.h>

// The number of both IP_RECVECN and IPV6_RECVECN.
#define RECEIVE_ECN 50

__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE data, SIZE_T length) { return RtlGenRandom(data, length); }

static int WINAPI set_option(SOCKET socket, int level, int name, const char *value, int length) {
    BOOL is_ecn = (level == IPPROTO_IP || level == IPPROTO_IPV6) && name == RECEIVE_ECN;
    return is_ecn ? 0 : setsockopt(socket, level, name, value, length);
}

static int WINAPI get_option(SOCKET socket, int level, int name, char *value, int *length) {
    int result = getsockopt(socket, level, name, value, length);
    if (result != 0 && level == IPPROTO_IPV6 && name == IPV6_V6ONLY) {
        memset(value, 0, *length);
        return 0;
    }
    return result;
}

// Replaces each entry of the program's import address table that points to `original`.
static void replace_import(void *original, void *replacement) {
    char *program = (char *)GetModuleHandleW(NULL);
    IMAGE_NT_HEADERS *headers = (void *)(program + ((IMAGE_DOS_HEADER *)program)->e_lfanew);
    IMAGE_DATA_DIRECTORY table = headers->OptionalHeader.DataDirectory[IMAGE_DIRECTORY_ENTRY_IAT];
    void **entries = (void **)(program + table.VirtualAddress);
    for (size_t index = 0; index < table.Size / sizeof *entries; index++) {
        if (entries[index] == original) {
            DWORD protection;
            VirtualProtect(&entries[index], sizeof *entries, PAGE_READWRITE, &protection);
            entries[index] = replacement;
            VirtualProtect(&entries[index], sizeof *entries, protection, &protection);
        }
    }
}

BOOL WINAPI DllMain(HINSTANCE self, DWORD reason, void *reserved) {
    if (reason == DLL_PROCESS_ATTACH) {
        HMODULE winsock = GetModuleHandleW(L"ws2_32.dll");
        replace_import(GetProcAddress(winsock, "setsockopt"), set_option);
        replace_import(GetProcAddress(winsock, "getsockopt"), get_option);
    }
    return TRUE;
}
