// Follows a page step by step, and fails if the steps leave out a block that names their test file.

import assert from "node:assert/strict";
import { relative } from "node:path";
import { expect } from "vitest";
import { ROOT } from "../tidy/repository-files.ts";
import { codeBlocks } from "./code-blocks.ts";
import { Terminal } from "./terminal.ts";

/** `block` returns the first block of the page that contains a text. */
type Steps = (terminal: Terminal, block: (text: string) => string) => Promise<void>;

/** Runs the steps in a new terminal. If a port was taken meanwhile, it starts again. */
export async function followPage(page: string, steps: Steps, tries = 3): Promise<void> {
  const blocks = codeBlocks(page);
  const testFile = relative(ROOT, expect.getState().testPath!);
  const unused = new Set(blocks.filter(({ flags }) => flags.test === testFile));
  const terminal = new Terminal();

  try {
    await steps(terminal, (text) => {
      const block = blocks.find(({ code }) => code.includes(text));
      assert.ok(block, `${page} has no block with ${text}`);
      unused.delete(block);
      return block.code;
    });
  } catch (error) {
    // Another test may have taken a free port by now.
    if (tries === 1 || !/already listens|EADDRINUSE/.test(String(error))) throw error;
    return await followPage(page, steps, tries - 1);
  } finally {
    await terminal.stop();
  }

  for (const { line } of unused) assert.fail(`${page}:${line}: no step uses this block`);
}
