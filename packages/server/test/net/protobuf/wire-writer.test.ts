// The writer makes room for each field itself. protobufjs writes the expected bytes.

import assert from "node:assert/strict";
import { test } from "node:test";
import protobuf from "protobufjs";
import { writer } from "../../../src/net/protobuf/wire-writer.ts";

const LARGE = Buffer.alloc(2 ** 20 + 1);
const MOST = Number.MAX_SAFE_INTEGER;
const TEXT = "\u{ffff}".repeat(10);

test("each kind of field is complete, wherever the buffer ends", () => {
  for (let size = 16_300; size <= 16_400; size += 1) {
    // After a large message, the writer starts again with its first size.
    writer.encode(() => writer.bytes(1, LARGE));
    const padding = Buffer.alloc(size, 7);
    const written = writer.encode(() => {
      writer.nested(1, () => {
        writer.bytes(1, padding);
        writer.int64(20, MOST);
        writer.nested(2, () => writer.string(1, TEXT));
      });
    });
    const expected = protobuf.Writer.create().uint32(0x0a).fork().uint32(0x0a).bytes(padding);
    expected.uint32(20 << 3).int64(MOST);
    expected.uint32(0x12).fork().uint32(0x0a).string(TEXT).ldelim().ldelim();
    assert.ok(written.equals(expected.finish()), `after ${size} bytes`);
  }
});
