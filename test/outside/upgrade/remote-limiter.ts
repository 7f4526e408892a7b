// Calls the limiter of a program in programs/, which runs in another process with the packages of one build.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Grant, Limiter } from "tidegate";
import { userEnvironment } from "tidegate-test-support/packed";
import type { Scope } from "tidegate-test-support/suite-scope";
import type { StoryLimiter } from "../../behaviour/compatibility/story.ts";

export interface RemoteLimiter extends StoryLimiter, Pick<Limiter, "extend" | "unblock"> {
  prepareGrant(...args: Parameters<Limiter["prepareGrant"]>): Promise<Grant>;
  /** Ends the process. */
  stop(): Promise<void>;
}

const METHODS = [
  "check",
  "peek",
  "usage",
  "reserve",
  "settle",
  "extend",
  "block",
  "unblock",
  "prepareGrant",
];

export function connectLimiter(url: string, stop: () => Promise<void>): RemoteLimiter {
  async function call(method: string, args: unknown[]): Promise<unknown> {
    const response = await fetch(url, { method: "POST", body: JSON.stringify([method, ...args]) });
    const { result, error } = JSON.parse(await response.text());
    assert.equal(error, undefined);
    return result;
  }

  const methods = METHODS.map((method) => [method, (...args: unknown[]) => call(method, args)]);
  return { ...Object.fromEntries(methods), stop };
}

/** Starts programs/application.mjs in the project of a build. `location` is a URL or a directory. */
export async function startApplication(
  scope: Scope,
  project: string,
  { store, location }: { store: string; location: string },
): Promise<RemoteLimiter> {
  const child = spawn(process.execPath, ["application.mjs", store, location], {
    cwd: project,
    env: userEnvironment,
    stdio: ["pipe", "pipe", "inherit"],
  });
  const exited = once(child, "exit");
  async function stop(): Promise<void> {
    child.stdin.end();
    await exited;
  }
  scope.onTestFinished(stop);

  const [port] = await Promise.race([once(child.stdout, "data"), exited]);
  assert.equal(child.exitCode, null, "the application has started");
  return connectLimiter(`http://127.0.0.1:${Number(port)}`, stop);
}
