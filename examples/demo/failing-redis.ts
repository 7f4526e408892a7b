// A Redis process that the demo starts, kills and freezes. It ends with the demo, even if that crashes.

import { type ChildProcess, type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { DemoError } from "./terminal.ts";

const READY_MESSAGE = "Ready to accept connections";
const MAX_LOG_LENGTH = 4_000;

/** A Redis for the demo, with methods that cause its faults. Each method returns a sentence about its effect. */
export interface FailingRedis {
  /** The URL for the nodes. */
  readonly url: string;
  /** A description for the introduction. */
  readonly name: string;
  /** The state after "kill" and after "freeze", in a word. */
  readonly states: { readonly kill: string; readonly freeze: string };
  kill(): Promise<string>;
  /** Resolves when Redis accepts connections again. */
  revive(): Promise<string>;
  freeze(): string;
  thaw(): string;
  /** Ends the process or the proxy. */
  close(): Promise<string>;
}

/**
 * Starts a redis-server on a free port of the loopback.
 * @throws DemoError if it is not installed or does not start.
 */
export async function startOwnRedis(): Promise<FailingRedis> {
  const port = await freePort();
  let server = await startServer(port);

  async function killServer() {
    server.child.kill("SIGKILL");
    await server.ended;
  }

  return {
    url: `redis://127.0.0.1:${port}`,
    name: `redis-server on port ${port}, process ${server.child.pid}`,
    states: { kill: "killed", freeze: "frozen" },
    async kill() {
      await killServer();
      return `kill -9 ${server.child.pid}: Redis and its counts are gone.`;
    },
    async revive() {
      server = await startServer(port);
      return `Redis runs again, without data, as process ${server.child.pid}.`;
    },
    freeze() {
      server.child.kill("SIGSTOP");
      return `kill -STOP ${server.child.pid}: Redis hangs. Its connections stay open.`;
    },
    thaw() {
      server.child.kill("SIGCONT");
      return `kill -CONT ${server.child.pid}: Redis continues with the calls that it received meanwhile.`;
    },
    async close() {
      await killServer();
      return `The redis-server, process ${server.child.pid}, has ended.`;
    },
  };
}

interface RedisProcess {
  readonly child: ChildProcess;
  readonly ended: Promise<void>;
}

/** Starts TIDEGATE_REDIS_SERVER if it is set, or else the first of redis-server and valkey-server that is installed. */
async function startServer(port: number): Promise<RedisProcess> {
  const configured = process.env.TIDEGATE_REDIS_SERVER;
  const programs = configured ? [configured] : ["redis-server", "valkey-server"];

  for (const program of programs) {
    try {
      return await spawnServer(program, port);
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      const mayTryNext = code === "ENOENT" && !configured;
      if (!mayTryNext) throw new DemoError(`${program} did not start: ${message}`);
    }
  }

  throw new DemoError(
    `the demo needs a Redis, and neither redis-server nor valkey-server is on the PATH. Get one of these:
  apt-get install redis-server    on Debian and Ubuntu
  brew install redis              on macOS
  docker run --rm -p 127.0.0.1:6379:6379 valkey/valkey
                                  anywhere; then pass --redis redis://127.0.0.1:6379
TIDEGATE_REDIS_SERVER names a redis-server that is not on the PATH.`,
  );
}

/** Starts a server that stores nothing on disk. Resolves when it accepts connections. */
async function spawnServer(program: string, port: number): Promise<RedisProcess> {
  const network = ["--port", String(port), "--bind", "127.0.0.1"];
  const storage = ["--appendonly", "no", "--save", "", "--dir", tmpdir()];
  const child = spawn(program, [...network, ...storage]);

  const kill = () => child.kill("SIGKILL");
  process.once("exit", kill);
  child.once("close", () => process.off("exit", kill));
  const ended = new Promise<void>((resolve) => child.once("close", () => resolve()));

  await waitUntilReady(child);
  return { child, ended };
}

/** Rejects with the last line of the server's log if it ends before it is ready. */
function waitUntilReady(child: ChildProcessWithoutNullStreams): Promise<void> {
  return new Promise((resolve, reject) => {
    let log = "";
    const append = (chunk: Buffer) => {
      log = `${log}${chunk}`.slice(-MAX_LOG_LENGTH);
      if (log.includes(READY_MESSAGE)) resolve();
    };

    child.stdout.on("data", append);
    child.stderr.on("data", append);
    child.once("error", reject);
    child.once("close", () => reject(new Error(log.trim().split("\n").at(-1) || "it exited")));
  });
}

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}
