// CommandReader turns the packets of the Redis protocol into commands. A command is "*N" and then N parts, each as
// "$LENGTH" and its bytes, with CRLF after every piece. bulk() encodes one part.

import assert from "node:assert/strict";
import { anyCharacter, fc } from "tidegate-test-support/fast-check";
import { test, vi } from "vitest";
import { CommandReader, ProtocolError } from "../../../src/frontends/resp/command-reader.ts";
import { bulk } from "../../../src/frontends/resp/replies.ts";

/** Feeds the bytes to a reader in packets of this size, and returns its commands. */
function read(bytes: Buffer, packetBytes = bytes.length): string[][] {
  const reader = new CommandReader();
  const commands = [];
  for (let at = 0; at < bytes.length; at += packetBytes) {
    reader.add(bytes.subarray(at, at + packetBytes));
    for (let parts = reader.next(); parts; parts = reader.next()) commands.push(parts);
  }
  return commands;
}

test("commands are the same in packets of any size", async () => {
  const part = fc.oneof(
    fc.string({ unit: "binary-ascii", size: "medium" }),
    fc.string({ unit: anyCharacter }),
  );
  await fc.assert(
    fc.property(
      fc.array(fc.array(part, { minLength: 1 })),
      fc.integer({ min: 1, max: 200 }),
      (commands, packetBytes) => {
        const encoded = commands.map((parts) => `*${parts.length}\r\n${parts.map(bulk).join("")}`);
        assert.deepEqual(read(Buffer.from(encoded.join("")), packetBytes), commands);
      },
    ),
  );
});

test("binary keys stay different", () => {
  // Two bytes that are no UTF-8, and "ä" in UTF-8.
  const bytes = Buffer.from("*3\r\n$1\r\n\xe4\r\n$1\r\n\xe5\r\n$2\r\n\xc3\xa4\r\n", "latin1");

  const [parts] = read(bytes);

  assert.equal(new Set(parts).size, 3);
  assert.equal(parts![2], "ä");
});

for (const { fault, input } of [
  { fault: "another protocol", input: "POST / HTTP/1.1" },
  { fault: "no parts", input: "*0\r\n" },
  { fault: "a negative count", input: "*-1\r\n" },
  { fault: "more than 256 parts", input: "*999\r\n" },
  { fault: "a part without a length", input: "*1\r\n$\r\n" },
  { fault: "a part beyond its length", input: "*1\r\n$1\r\nab\r\n" },
  { fault: "more than 16,384 bytes", input: "*1\r\n$20000\r\n" },
  { fault: "too many digits", input: "*00000000" },
]) {
  test(`${JSON.stringify(input)} is a protocol error: ${fault}`, () => {
    assert.throws(() => read(Buffer.from(input)), ProtocolError);
  });
}

test("the parts of a command are decoded once, however slowly its end arrives", () => {
  // The reader decodes a part that is not UTF-8 with String.fromCharCode, so its calls count the decodings.
  const decode = vi.spyOn(String, "fromCharCode");
  const bytes = Buffer.from(`*2\r\n$1\r\n\xff\r\n${bulk("x".repeat(100))}`, "latin1");

  assert.equal(read(bytes, 1).length, 1);
  assert.equal(decode.mock.calls.length, 1);
});

test("the size of a command counts over all of its packets", () => {
  const bytes = Buffer.from(`*3\r\n${bulk("x".repeat(6_000)).repeat(3)}`);
  assert.throws(() => read(bytes, 1_000), /16384 bytes at most/);
});
