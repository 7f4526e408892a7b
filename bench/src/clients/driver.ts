// Starts a driver: a program in Python or Go that calls the client of this checkout. It answers each line of its input
// with a line of JSON.

import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { HERE } from "../against/checkout.ts";

export interface Driver extends Disposable {
  ask<Answer>(line: string): Promise<Answer>;
}

/** @param source a Python file or the folder of a Go program, relative to this folder. */
export function startDriver(source: string, args: readonly string[]): Driver {
  const path = join(import.meta.dirname, source);
  const [program, ...options] = source.endsWith(".py")
    ? ["python3", "-B", path]
    : ["go", "-C", path, "run", "."];
  const pythonPath = [join(HERE, "clients/python/src"), process.env.TIDEGATE_BENCH_LIMITS];
  const child = spawn(program!, [...options, ...args], {
    env: { ...process.env, PYTHONPATH: pythonPath.filter(Boolean).join(":") },
    stdio: ["pipe", "pipe", "inherit"],
  });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();

  return {
    async ask(line) {
      child.stdin.write(`${line}\n`);
      const { done, value } = await lines.next();
      if (done) throw new Error(`the driver ${source} has ended`);
      return JSON.parse(value);
    },
    [Symbol.dispose]: () => void child.stdin.end(),
  };
}
