// A request in each protocol. Node sends it once to read the decision, and h2load or redis-benchmark repeats it. Both
// are one thread in C, so that the figures are those of the server.

import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { GrpcClient, type GrpcMethod, headersOf } from "../grpc/client.ts";
import { framed } from "../grpc/messages.ts";
import { generateLoad } from "./peers.ts";

export interface Request {
  /** Sends the request once, and returns whether it was allowed. @throws if the answer is an error. */
  send(): Promise<boolean>;
  /** Sends it `count` times, as fast as possible. Returns the requests per second. */
  repeat(count: number): Promise<number>;
}

/** A unary gRPC call. */
export interface GrpcCall extends GrpcMethod {
  readonly message: Buffer;
  /** Reads the decision from the response. @throws if the response holds an error. */
  isAllowed(response: Buffer): boolean;
}

/** The connections of a gRPC load, and the calls in flight on each. */
export interface Concurrency {
  readonly connections: number;
  readonly streams: number;
}

export function grpcRequest(call: GrpcCall, { connections, streams }: Concurrency): Request {
  const url = `http://127.0.0.1:${call.port}${call.path}`;
  const args = ["-c", String(connections), "-m", String(streams), url];
  return {
    async send() {
      const client = new GrpcClient(call);
      return call.isAllowed(await client.call(call.message).finally(() => client.close()));
    },
    repeat: (count) => h2load(count, args, headersOf(call), framed(call.message)),
  };
}

/** Returns a request of HTTP/1.1, which is repeated on 32 connections: a POST of `json`, or a GET as from a proxy. */
export function httpRequest(port: number, path: string, json?: object): Request {
  const url = `http://127.0.0.1:${port}${path}`;
  const body = json && JSON.stringify(json);
  const headers: Record<string, string> = json
    ? { "content-type": "application/json" }
    : { "x-forwarded-for": "192.0.2.1" };
  return {
    async send() {
      const response = await fetch(url, body ? { method: "POST", headers, body } : { headers });
      const text = await response.text();
      if (response.status === 429) return false;
      if (!response.ok) throw new Error(`${path} answered ${response.status}: ${text}`);
      // Forward auth answers with its status alone.
      return json === undefined || JSON.parse(text).allowed === true;
    },
    repeat: (count) => h2load(count, ["--h1", "-c", "32", url], headers, body),
  };
}

/** A command of the Redis protocol. */
interface RespCommand {
  readonly port: number;
  /** Under load, `__rand_int__` in it stands for one of 10,000 numbers. */
  readonly command: string;
  /** The first number in the reply if the request is allowed. */
  readonly allowed: 0 | 1;
}

/** Returns a command that is repeated on 64 connections, in pipelines of this length. */
export function respRequest({ port, command, allowed }: RespCommand, pipeline: number): Request {
  return {
    async send() {
      const words = command.split(" ").map((word) => `$${word.length}\r\n${word}\r\n`);
      const socket = connect(port, "127.0.0.1");
      socket.write(`*${words.length}\r\n${words.join("")}`);
      const [reply] = await once(socket, "data").finally(() => socket.destroy());
      const first = /^\*5\r\n:([01])\r\n/.exec(String(reply))?.[1];
      if (first === undefined) throw new Error(`${command} was answered with ${reply}`);
      return Number(first) === allowed;
    },
    async repeat(count) {
      const args = `--csv -p ${port} -c 64 -P ${pipeline} -n ${count} -r 10000 ${command}`;
      const output = await generateLoad("redis-benchmark", args.split(" "));
      const perSecond = Number(/,"([\d.]+)"/.exec(output)?.[1]);
      if (!(perSecond > 0)) throw new Error(`redis-benchmark: ${output}`);
      return perSecond;
    },
  };
}

async function h2load(
  count: number,
  args: readonly string[],
  headers: Record<string, string>,
  body: Buffer | string | undefined,
): Promise<number> {
  const directory = mkdtempSync(join(tmpdir(), "tidegate-h2load-"));
  const file = join(directory, "body");
  writeFileSync(file, body ?? "");
  try {
    const output = await generateLoad("h2load", [
      `--requests=${count}`,
      ...Object.entries(headers).map(([name, value]) => `--header=${name}: ${value}`),
      ...(body === undefined ? [] : [`--data=${file}`]),
      ...args,
    ]);
    if (!output.includes(` ${count} succeeded, 0 failed,`)) throw new Error(`h2load: ${output}`);
    return Number(/^finished in .*?, ([\d.]+) req\/s/m.exec(output)?.[1]);
  } finally {
    rmSync(directory, { recursive: true });
  }
}
