// The programs through which clients/cases.yaml drives each client.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";

const here = (name: string) => fileURLToPath(new URL(name, import.meta.url));

/** Python with the sources of the client. */
export const PYTHON = [
  "env",
  `PYTHONPATH=${here("../../../clients/python/src")}:${process.env.PYTHONPATH}`,
  "python3",
];

/** By name: returns the command of a driver. It may build the program first. */
const COMMANDS: Record<string, () => readonly string[]> = {
  typescript: () => [process.execPath, "--conditions=@tidegate/source", here("driver.ts")],
  "python-wsgi": () => [...PYTHON, here("driver.py"), "wsgi"],
  "python-asgi": () => [...PYTHON, here("driver.py"), "asgi"],
  "python-fastapi": () => [...PYTHON, here("driver.py"), "fastapi"],
  go() {
    const directory = temporaryFolder("driver");
    const build = ["build", "-o", directory, "./internal/driver"];
    execFileSync("go", build, { cwd: here("../../../clients/go") });
    return ["env", "GORACE=halt_on_error=1", join(directory, "driver")];
  },
};

export type Fields = Record<string, unknown>;

/** A running driver. `ask` sends it a step as a line of JSON, and reads the result from its next line. */
export interface Driver {
  readonly name: string;
  ask(step: string, fields: Fields): Promise<Fields>;
  stop(): void;
}

/** Starts the drivers whose names begin with the variable CLIENTS. */
export function startDrivers(): Driver[] {
  const names = Object.keys(COMMANDS).filter((name) => name.startsWith(process.env.CLIENTS ?? ""));
  assert.ok(names.length > 0, `CLIENTS must be one of ${Object.keys(COMMANDS).join(", ")}`);
  return names.map(startDriver);
}

function startDriver(name: string): Driver {
  const [program, ...args] = COMMANDS[name]!();
  const child = spawn(program!, args);
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();

  let log = "";
  child.stderr.on("data", (text) => (log += text));
  // A write fails if the driver has ended. `ask` then reports that, with the log.
  child.stdin.on("error", () => undefined);

  return {
    name,
    async ask(step, fields) {
      child.stdin.write(`${JSON.stringify({ do: step, ...fields })}\n`);
      const { done, value } = await lines.next();
      assert.ok(!done, `the driver has ended: ${log}`);
      return JSON.parse(value);
    },
    stop: () => child.kill("SIGKILL"),
  };
}
