// An app with a SQLite of its own that links throng's static library: `host STORE`. Exit code 1 unless both copies work side by side.

#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "throng_ffi.h"

static void expect(bool holds, const char *fault) {
    if (!holds) {
        fprintf(stderr, "%s\n", fault);
        exit(1);
    }
}

// A record in UniFFI's encoding: its fields in order, with big-endian lengths.
typedef struct {
    uint8_t bytes[4096];
    int32_t length;
} Record;

static void put_byte(Record *record, uint8_t byte) {
    expect(record->length < (int32_t)sizeof record->bytes, "the path is too long");
    record->bytes[record->length++] = byte;
}

static void put_length(Record *record, size_t length) {
    for (int shift = 24; shift >= 0; shift -= 8) put_byte(record, (uint8_t)(length >> shift));
}

static void put_string(Record *record, const char *text) {
    put_length(record, strlen(text));
    while (*text) put_byte(record, (uint8_t)*text++);
}

static RustBuffer buffer(const Record *record) {
    return ffi_throng_ffi_rustbuffer_from_bytes((ForeignBytes){record->length, record->bytes}, &(RustCallStatus){});
}

static void free_tokens(uint64_t) {}

static uint64_t clone_tokens(uint64_t handle) { return handle; }

static void token(uint64_t, RustBuffer *, RustCallStatus *) { expect(false, "a suspended client has requested a token"); }

// Opens a suspended client, which creates its store with throng's SQLite.
static void open_client(const char *store) {
    static const UniffiVTableCallbackInterfaceTokens tokens = {free_tokens, clone_tokens, token};
    uniffi_throng_ffi_fn_init_callback_vtable_tokens(&tokens);

    Record config = {};
    put_length(&config, 1), put_string(&config, "127.0.0.1:1");  // edges
    put_string(&config, "");                                     // ca
    put_byte(&config, 0);                                        // server_name
    put_string(&config, "phone");                                // device
    put_byte(&config, 1), put_string(&config, store);
    put_byte(&config, 1), put_string(&config, "ann");            // user
    put_byte(&config, 0);                                        // sends_wait_s
    const Record in_background = {{1, 0, 0, 0, 0, 0}, 6};

    // Odd handles are the foreign language's.
    RustCallStatus status = {};
    uniffi_throng_ffi_fn_constructor_client_open(buffer(&config), buffer(&in_background), 1, &status);
    expect(status.code == 0, "the client does not open its store");
}

static int run(sqlite3 *database, const char *sql) { return sqlite3_exec(database, sql, nullptr, nullptr, nullptr); }

int main(int count, char **arguments) {
    expect(count == 2, "usage: host STORE");
    open_client(arguments[1]);
    expect(fopen(arguments[1], "r") != nullptr, "the client has created no store");

    sqlite3 *own;
    expect(sqlite3_open(":memory:", &own) == SQLITE_OK, "the app's database does not open");
    const char *schema = "PRAGMA foreign_keys = ON; CREATE TABLE parent (id PRIMARY KEY); CREATE TABLE child (id REFERENCES parent)";
    expect(run(own, schema) == SQLITE_OK, "the app's schema is refused");
    expect(run(own, "INSERT INTO child VALUES (1)") == SQLITE_CONSTRAINT, "the app has lost its foreign keys");
    expect(run(own, "SELECT datetime('now'), json('1')") == SQLITE_OK, "the app has lost SQL functions");
    puts("the app keeps its own SQLite");
}
