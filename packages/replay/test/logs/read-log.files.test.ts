// The reader takes the bytes of a file, which may be packed with gzip or be in UTF-16. streamLog() reads several files
// as one log, in chunks.

import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { test } from "vitest";
import type { LogFields } from "../../src/logs/choose-fields.ts";
import { streamLog } from "../../src/logs/read-log.ts";
import { COMBINED } from "./support.ts";

function readFile(bytes: Uint8Array, fields: LogFields = {}) {
  async function* open() {
    yield bytes;
  }
  return streamLog(["a.log"], open, fields);
}

test("a gzip file is unpacked", async () => {
  const packed = await readFile(gzipSync(COMBINED));

  assert.ok("requests" in packed);
  assert.equal(packed.requests.length, 3);
});

test("a broken gzip file is rejected", async () => {
  // The magic number of gzip, and then nonsense.
  const broken = await readFile(Uint8Array.of(0x1f, 0x8b, 1, 2));

  assert.ok("wrong" in broken);
  assert.match(broken.wrong, /^cannot be read: unknown compression method$/);
});

test("a byte order mark selects UTF-16, also inside gzip", async () => {
  const littleEndian = Buffer.from(`\ufeff${COMBINED}`, "utf16le");
  for (const bytes of [littleEndian, Buffer.from(littleEndian).swap16(), gzipSync(littleEndian)]) {
    const log = await readFile(bytes);

    assert.ok("requests" in log);
    assert.deepEqual([...log.callers.keys()], ["192.0.2.1", "192.0.2.2", "2001:db8::/64"]);
  }
});

test("bytes that are not UTF-8 matter only in the key", async () => {
  const latin1 = Buffer.from(
    'a - M\u00fcller [31/Jan/2026:12:00:00 +0000] "GET / H" 200 1',
    "latin1",
  );

  assert.partialDeepStrictEqual(await readFile(latin1), { lines: 1, skipped: 0 });
  const byUser = await readFile(latin1, { key: "user" });
  assert.ok("wrong" in byUser);
  assert.match(byUser.wrong, /line 1 has the key .* bytes that are not UTF-8/);
});

test("a file that is packed in another way is rejected with the command to unpack it", async () => {
  for (const [start, command] of [
    ["BZh91AY&SY", "bzcat"],
    ["\xfd7zXZ\0", "xzcat"],
    ["(\xb5/\xfd", "zstdcat"],
  ] as const) {
    const log = await readFile(Buffer.from(start, "latin1"));

    assert.ok("wrong" in log);
    assert.ok(log.wrong.includes(`unpack it into a pipe with "${command}"`), log.wrong);
  }
});

const FILES: Record<string, Buffer> = {
  plain: Buffer.from("\ufeffms,key\r\n1,M\u00fcller"),
  packed: gzipSync("key,ms\nb,2\n,3\n"),
  empty: Buffer.of(),
  cut: gzipSync(COMBINED).subarray(0, 30),
};

async function* openByteByByte(file: string) {
  for (const byte of FILES[file]!) yield Uint8Array.of(byte);
}

test("a chunk may end at any byte, and each file has its own header", async () => {
  const log = await streamLog(["plain", "empty", "packed"], openByteByByte, {});

  assert.ok("requests" in log);
  assert.deepEqual([...log.callers.keys()], ["M\u00fcller", "b"]);
  assert.match(log.firstSkipped!, /^line 3 of packed has no caller/);
});

test("a gzip file that ends too early is rejected by its name", async () => {
  const log = await streamLog(["plain", "cut"], openByteByByte, {});

  assert.deepEqual(log, { wrong: "cannot be read: unexpected end of file", file: "cut" });
});
