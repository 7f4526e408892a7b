// Files of counts that are deleted, replaced or restored.

import assert from "node:assert/strict";
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { filesOf, open, withThreeKeys } from "./support.ts";

function copyOf(directory: string, to = temporaryFolder("admin")): string {
  cpSync(directory, to, { recursive: true });
  return to;
}

const FAULTS: Record<string, (at: { file: string; earlier: Buffer; restore(): void }) => void> = {
  "their file is deleted": ({ file }) => rmSync(file),
  "their file is moved": ({ file }) => renameSync(file, `${file}.old`),
  "their file is emptied": ({ file }) => writeFileSync(file, ""),
  "their file is overwritten": ({ file, earlier }) => writeFileSync(file, earlier),
  "the file of the owner is deleted": ({ file }) => rmSync(join(file, "../owner")),
  "a backup is copied over them": ({ restore }) => restore(),
};

for (const [name, fault] of Object.entries(FAULTS)) {
  test(`a running service writes its counts again, and warns once, if ${name}`, async () => {
    const { directory } = await withThreeKeys();
    const backup = copyOf(directory);
    const node = await open(directory);
    await node.save();
    await eventually(() => assert.deepEqual(filesOf(directory), ["2.rows", "owner"]));
    const file = join(directory, "counts", "2.rows");
    const earlier = readFileSync(file);
    node.take("a");
    await node.save();
    fault({ file, earlier, restore: () => copyOf(backup, directory) });
    node.take("b");
    await node.close();
    const warnings = node.log.filter(({ message }) => /deleted or replaced/.test(message));
    assert.deepEqual([warnings.length, readdirSync(directory)], [1, ["counts"]]);
    const next = await open(directory);
    assert.deepEqual([["a", "b", "c"].map(next.used), next.problems], [[6, 6, 5], []]);
    await next.close();
  });
}

for (const starts of [1, 2, 3]) {
  test(`a backup of a running service replaces the counts of a directory after start ${starts}`, async () => {
    const { directory } = await withThreeKeys();
    const running = await open(directory);
    await eventually(async () => {
      await running.save();
      assert.match(readFileSync(join(directory, "counts", "owner"), "utf8"), /\["2.rows"\]/);
    });
    const backup = copyOf(directory);
    await running.close();
    const other = temporaryFolder("admin");
    for (let start = 0; start < starts; start += 1) {
      const node = await open(other);
      for (const key of ["a", "d"]) node.take(key);
      await node.close();
    }
    const restored = await open(copyOf(backup, other));
    assert.deepEqual([["a", "c", "d"].map(restored.used), restored.problems], [[5, 5, 0], []]);
    await restored.close();
    // The backup's file has the number 2, and overwrites that one.
    assert.equal(filesOf(other).includes(`${starts}.rows.replaced`), starts !== 2);
  });
}
