// HPACK (RFC 7541) compresses the headers of HTTP/2. A block either spells a field out, or names it by its index in a
// table. The dynamic part of that table holds fields of earlier blocks, so one decoder must see all blocks in order. In
// the hex below, 82 is ":method: GET", and 40 stores the name and value that follow, each after its length.

import assert from "node:assert/strict";
import { test } from "vitest";
import { HeaderDecoder, literal } from "../../../src/net/http2/hpack.ts";

/** Decodes header blocks in hex, all with one decoder. Returns the fields of each as "name: value". */
const decodeAll = (blocks: readonly string[], maxBytes = 10_000) => {
  const decoder = new HeaderDecoder();
  return blocks.map((hex) => {
    const block = Buffer.from(hex.replaceAll(" ", ""), "hex");
    return decoder.decode(block, 0, block.length, maxBytes)?.map((field) => field.join(": "));
  });
};

/** The indexes of the newest entry of the dynamic table, and of the one before it. */
const NEWEST_ENTRY = "be";
const OLDER_ENTRY = "bf";

const FIRST_RFC_REQUEST = [
  ":method: GET",
  ":scheme: http",
  ":path: /",
  ":authority: www.example.com",
];
const RFC_REQUESTS = [
  FIRST_RFC_REQUEST,
  [...FIRST_RFC_REQUEST, "cache-control: no-cache"],
  [
    ":method: GET",
    ":scheme: https",
    ":path: /index.html",
    ":authority: www.example.com",
    "custom-key: custom-value",
  ],
];

test("reads the requests of RFC 7541, C.3, which share a dynamic table", () => {
  const blocks = [
    "8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d",
    "8286 84be 5808 6e6f 2d63 6163 6865",
    "8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65",
  ];
  assert.deepEqual(decodeAll(blocks), RFC_REQUESTS);
});

test("reads the same requests with Huffman's code, C.4", () => {
  const blocks = [
    "8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff",
    "8286 84be 5886 a8eb 1064 9cbf",
    "8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf",
  ];
  assert.deepEqual(decodeAll(blocks), RFC_REQUESTS);
});

test("an old entry leaves the full table", () => {
  // Shrinks the table to 40 bytes, which is room for one entry, and then stores "a: b" and "c: d".
  const storeTwo = "3f09 4001 6101 62 4001 6301 64";

  const [, newest] = decodeAll([storeTwo, NEWEST_ENTRY]);

  assert.deepEqual(newest, ["c: d"]);
  assert.throws(() => decodeAll([storeTwo, OLDER_ENTRY]), /no field has the index/);
});

test("headers that are too large are left out, and the table stays right", () => {
  // Stores "a: b", and then has ":method: GET" four times. That exceeds the 60 bytes that are allowed here.
  const [large, next] = decodeAll(["4001 6101 62 8282 8282", NEWEST_ENTRY], 60);
  assert.equal(large, undefined);
  assert.deepEqual(next, ["a: b"]);
});

for (const [reason, block] of [
  ["no index 0", "80"],
  ["a string beyond the end", "0005 61"],
  ["a number without an end", "ffff ffff ffff"],
  ["padding of zeros", "0081 1801 61"],
  ["a size update after a field", "8220"],
  ["a table above 4,096 bytes", "3fe2 1f"],
] as const) {
  test(`rejects ${reason}`, () => assert.throws(() => decodeAll([block]), /header block/));
}

test("literal fields can be read again, also long ones", () => {
  const decoder = new HeaderDecoder();
  // From 127 on, a length needs more than one byte.
  for (const length of [0, 1, 126, 127, 128, 300, 5_000]) {
    const block = literal("name", "v".repeat(length));
    const fields = decoder.decode(block, 0, block.length, 10_000);
    assert.deepEqual(fields, [["name", "v".repeat(length)]]);
  }
});
