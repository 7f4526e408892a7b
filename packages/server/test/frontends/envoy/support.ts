// A service from files in a temporary folder, and a client of Envoy's rate limit protocol. A request names a domain,
// and has descriptors, which are lists of keys with values. The response has a status for each descriptor.

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { type Client, Metadata } from "@grpc/grpc-js";
import { formatProblem } from "tidegate-schema";
import type { Scope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { loadConfiguration } from "../../../src/configuration.ts";
import { protobuf, startTestService } from "../../service-support.ts";

const PROTO = new URL("../../../proto/envoy/service/ratelimit/v3/rls.proto", import.meta.url);
const root = new protobuf.Root().loadSync(fileURLToPath(PROTO));
const REQUEST = root.lookupType("RateLimitRequest");
const RESPONSE = root.lookupType("RateLimitResponse");

export interface Response {
  readonly overallCode: string;
  readonly statuses: {
    code: string;
    limitRemaining?: number;
    durationUntilReset?: { seconds?: number };
    currentLimit?: Record<string, unknown>;
  }[];
  readonly responseHeadersToAdd?: { key: string; value: string }[];
}

/** Writes files, by their relative paths, into a new temporary folder. Returns the folder. */
export function writeFiles(files: Record<string, string>): string {
  const directory = temporaryFolder("envoy");
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
  return directory;
}

/** Starts a service on free ports from these files. One of them must be tidegate.yaml. */
export async function serveFiles(context: Scope, files: Record<string, string>) {
  const options = { directory: writeFiles(files), environment: {} };
  const loaded = await loadConfiguration(options);
  const source = { ...options, versions: loaded.versions };
  if ("problems" in loaded) assert.fail(loaded.problems.map(formatProblem).join("\n"));

  const { configuration } = loaded;
  const started = await startTestService(context, {
    ...configuration,
    ports: { http: 0, grpc: 0, admin: 0 },
    // The Redis protocol stays off unless the file gives it a port.
    resp: configuration.resp.port ? { ...configuration.resp, port: 0 } : { ...configuration.resp },
  });

  const call = (request: object, token?: string) =>
    shouldRateLimit(started.grpc.channel, request, token);

  /** Returns the statuses in short, such as "OK 2, OVER_LIMIT 0, OK" with the remaining units of each limit. */
  const ask = async (...descriptors: (string | object)[]) => {
    const { overallCode, statuses } = await call(requestOf(...descriptors));
    const isAllowed = statuses.every(({ code }) => code === "OK");
    assert.equal(overallCode, isAllowed ? "OK" : "OVER_LIMIT");
    return statuses.map(formatStatus).join(", ");
  };

  return { ...started, ...loaded, source, call, ask };
}

/** A status without a limit has only its code. Protobuf leaves out a remainder of 0. */
function formatStatus({ code, currentLimit, limitRemaining = 0 }: Response["statuses"][number]) {
  return currentLimit ? `${code} ${limitRemaining}` : code;
}

/** Returns a descriptor with entries such as "path=/login user=ann", and with any other fields. */
export function descriptor(entries: string, fields: object = {}): object {
  const pairs = entries.split(" ").map((pair) => pair.split("="));
  return { entries: pairs.map(([key, value]) => ({ key, value })), ...fields };
}

/** Returns a request of the domain "edge". A string stands for a descriptor with these entries. */
export function requestOf(...descriptors: (string | object)[]): object {
  return {
    domain: "edge",
    descriptors: descriptors.map((given) =>
      typeof given === "string" ? descriptor(given) : given,
    ),
  };
}

/** Sends a request, or bytes as they are. */
export function shouldRateLimit(
  channel: Client,
  request: object,
  token?: string,
): Promise<Response> {
  const bytes = Buffer.isBuffer(request)
    ? request
    : REQUEST.encode(REQUEST.fromObject(request)).finish();

  const serialize = (encoded: Uint8Array) => Buffer.from(encoded);
  const deserialize = (encoded: Buffer) =>
    RESPONSE.toObject(RESPONSE.decode(encoded), { longs: Number, enums: String }) as Response;

  return new Promise((resolve, reject) => {
    channel.makeUnaryRequest(
      "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit",
      serialize,
      deserialize,
      bytes,
      Metadata.fromHttp2Headers(token === undefined ? {} : { authorization: `Bearer ${token}` }),
      (error, response) => (error === null ? resolve(response!) : reject(error)),
    );
  });
}
