// Starts the real llama.cpp and Ollama with a tiny model. It answers " la li la li", one token for each word, until
// its maximum or `stop: [" li"]` ends it. Each byte of the input is a token, and a space is three.

import assert from "node:assert/strict";
import { execFileSync, type SpawnOptions } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startGroup } from "tidegate-test-support/process-group";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";

export const MODEL = "tiny";

// After a stream, llama.cpp closes a connection that it has promised to keep, and the next request could be on it
// already. So every request of this process, also those of the client libraries, asks for a connection of its own.
const originalFetch = fetch;
globalThis.fetch = (input, init) => {
  const headers = new Headers(init?.headers ?? (input as Request).headers);
  headers.set("connection", "close");
  return originalFetch(input, { ...init, headers });
};

export interface ModelServer {
  /** Without a slash at the end. */
  readonly url: string;
  readonly pid: number;
  stop(): void;
}

export interface LlamaCpp extends ModelServer {
  /** Reads a counter, such as "tokens_predicted_total". That one leaves out cut streams; "n_decode_total" has them. */
  metric(name: string): Promise<number>;
}

/** The server answers `slots` calls at once, each with a context of `context` tokens. */
export async function startLlamaCpp({ slots = 4, context = 8_192 } = {}): Promise<LlamaCpp> {
  const port = await freePort();
  // -t is the number of threads, -c the context of all slots together, and -np the number of slots.
  const args = `-m tiny.gguf --alias ${MODEL} --port ${port} -t 1 -c ${context * slots} -np ${slots} --metrics`;
  const embeddings = ["--embeddings", "--pooling", "mean"];
  const allArgs = [...args.split(" "), ...embeddings];
  const server = await startServer("llama-server", allArgs, port, "/health", { cwd: writeModel() });

  const metric = async (name: string) => {
    const text = await (await fetch(`${server.url}/metrics`)).text();
    return Number(new RegExp(`^llamacpp:${name} (.+)$`, "m").exec(text)![1]);
  };
  return { ...server, metric };
}

/** `context` is in tokens. Without a maximum, Ollama ends an answer at ten times as many. */
export async function startOllama({ context = 512 } = {}): Promise<ModelServer> {
  const port = await freePort();
  const cwd = writeModel();
  const env = { ...process.env, HOME: cwd, OLLAMA_HOST: `127.0.0.1:${port}`, OLLAMA_NO_CLOUD: "1" };
  const server = await startServer("ollama", ["serve"], port, "/", { cwd, env });

  const settings = `FROM ./tiny.gguf\nPARAMETER num_thread 1\nPARAMETER num_ctx ${context}\n`;
  writeFileSync(join(cwd, "Modelfile"), settings);
  execFileSync("ollama", ["create", MODEL], { cwd, env, stdio: "pipe" });
  return server;
}

/** Writes tiny.gguf to a new folder, and returns the folder. */
function writeModel(): string {
  const folder = temporaryFolder("model");
  execFileSync("python3", [join(import.meta.dirname, "tiny-model.py"), join(folder, "tiny.gguf")]);
  return folder;
}

async function startServer(
  program: string,
  args: string[],
  port: number,
  healthPath: string,
  options: SpawnOptions,
): Promise<ModelServer> {
  // In a group of its own, because Ollama runs the model in a second process.
  const { pid, stop } = startGroup(program, args, options);
  const url = `http://127.0.0.1:${port}`;
  await eventually(async () => assert.equal((await fetch(url + healthPath)).status, 200));
  return { url, pid, stop };
}
