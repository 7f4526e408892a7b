// Load from h2load and redis-benchmark. Both are one thread in C, so that the figures are those of the server.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { encodeHeaders, Http2Connection } from "../grpc/http2-connection.ts";
import { framed } from "../grpc/messages.ts";
import { generateLoad } from "./peers.ts";

/** Repeats a request for about this time. @throws if one fails. */
export type Load = (durationMs: number) => Promise<{ requests: number; perSecond: number }>;

/** A unary gRPC call. */
export interface GrpcCall {
  readonly port: number;
  readonly path: string;
  readonly message: Buffer;
}

/** Returns the load of one gRPC call. @throws if the server answers it without a message. */
export async function grpcLoad(
  { port, path, message }: GrpcCall,
  { connections, streams }: { readonly connections: number; readonly streams: number },
): Promise<Load> {
  // h2load takes a gRPC error for a success.
  const connection = await Http2Connection.open(port);
  const answer = await connection.ask(encodeHeaders(path), framed(message));
  connection.close();
  if (answer.length === 0) throw new Error(`${path} returned an empty message`);
  const headers = ["-H", "te: trailers", "-H", "content-type: application/grpc"];
  const shape = ["-c", String(connections), "-m", String(streams)];
  return h2load([...shape, ...headers, `http://127.0.0.1:${port}${path}`], framed(message));
}

/** Returns the load of one HTTP/1.1 request on 32 connections: a POST of `json`, or a GET as from a proxy. */
export function httpLoad(port: number, path: string, json?: object): Load {
  const header = json ? "content-type: application/json" : "x-forwarded-for: 192.0.2.1";
  const args = ["--h1", "-c", "32", "-H", header, `http://127.0.0.1:${port}${path}`];
  return h2load(args, json && JSON.stringify(json));
}

/** Returns the load of one command on 64 connections. `__rand_int__` in it stands for one of 10,000 numbers. */
export function respLoad(port: number, command: string, pipeline: number): Load {
  let perSecond = 20_000;
  return async (durationMs) => {
    // redis-benchmark takes a number of commands, not a duration.
    const requests = Math.ceil((perSecond * durationMs) / 1_000);
    const args = `--csv -p ${port} -c 64 -P ${pipeline} -n ${requests} -r 10000 ${command}`;
    const output = await generateLoad("redis-benchmark", args.split(" "));
    perSecond = Number(/,"([\d.]+)"/.exec(output)?.[1]);
    if (!(perSecond > 0)) throw new Error(`redis-benchmark: ${output}`);
    return { requests, perSecond };
  };
}

function h2load(args: readonly string[], body?: Buffer | string): Load {
  return async (durationMs) => {
    const directory = mkdtempSync(join(tmpdir(), "tidegate-h2load-"));
    const file = join(directory, "body");
    writeFileSync(file, body ?? "");
    try {
      const data = body === undefined ? [] : ["-d", file];
      const output = await generateLoad("h2load", ["-D", `${durationMs}ms`, ...data, ...args]);
      const perSecond = Number(/^finished in .*?, ([\d.]+) req\/s/m.exec(output)?.[1]);
      const requests = Number(/ (\d+) succeeded, 0 failed,/.exec(output)?.[1]);
      if (!(perSecond > 0 && requests > 0)) throw new Error(`h2load: ${output}`);
      return { requests, perSecond };
    } finally {
      rmSync(directory, { recursive: true });
    }
  };
}
