import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "vitest";
import { readPassword } from "../../../src/node/store/password-file.ts";
import { inDirectory } from "../../config/support.ts";

function read(password: string | Uint8Array) {
  return inDirectory({ password }, async (directory) => readPassword(join(directory, "password")));
}

test("spaces in the line of the password belong to it", async () => {
  assert.equal(await read(" p \r\n \r\n"), " p ");
});

test("a byte order mark and the line breaks at the end are no part of the password", async () => {
  for (const file of [
    "p w",
    "\ufeffp w\r\n",
    "p w\n\n",
    "p w\n  \n",
    Buffer.from("\ufeffp w\r\n", "utf16le"),
  ]) {
    assert.equal(await read(file), "p w");
  }
});

test("a password with invalid bytes is rejected", async () => {
  await assert.rejects(read(Buffer.from("p\u00e4ss", "latin1")), /bytes that are not UTF-8/);
});
