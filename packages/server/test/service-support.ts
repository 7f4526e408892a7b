// What the tests of the service share. `startTestService()` starts a service in this process, on free ports, and
// returns its log and clients for HTTP and gRPC. A test may give it a manual store, whose calls wait until the test
// answers them, and manual timers, which move only on command.

import { type ClientRequestArgs, request as httpRequest } from "node:http";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { Client, credentials, Metadata, type ServiceError } from "@grpc/grpc-js";
import { type Decision, fixedWindow, tokenBucket } from "tidegate";
import type { Policy } from "tidegate/internal";
import { ADMIN_TOKEN, AS_ADMIN } from "tidegate-test-support/admin-token";
import { eventually } from "tidegate-test-support/eventually";
import { asShared, type SharedTestStore, type StandIn } from "tidegate-test-support/stores";
import type { Scope } from "tidegate-test-support/suite-scope";
import type { Logger } from "../../control/src/base/logger.ts";
import { systemTimers, type Timers } from "../../control/src/base/timers.ts";
import { type Configuration, createConfiguration } from "../src/configuration.ts";
import { type Service, type ServicePorts, startService } from "../src/service.ts";

const require = createRequire(import.meta.url);

/** The tests encode gRPC messages with protobufjs, so that they do not depend on the codec of the service. */
export const protobuf: typeof import("protobufjs") = require("protobufjs");

export const PROTO_FILE = fileURLToPath(
  new URL("../proto/tidegate/v1/rate_limiter.proto", import.meta.url),
);

/** Limits with windows of a century, so that none ends during a test. */
export const POLICIES: Configuration["policies"] = {
  api: { limits: [tokenBucket({ capacity: 100, refill: "1/365d" })] },
  login: {
    limits: [
      fixedWindow({ limit: 2, window: "36500d", name: "short" }),
      fixedWindow({ limit: 5, window: "36500d", name: "long" }),
    ],
  },
};

/** POLICIES with the longest possible timeout for the store, so that a test can keep a call in flight. */
export const PATIENT_POLICIES: Configuration["policies"] = Object.fromEntries(
  Object.entries(POLICIES).map(([name, policy]) => [name, { ...policy, timeout: "1s" }]),
);

/** A logger that keeps its lines. */
export interface LogLines extends Logger {
  readonly lines: { readonly level: string; readonly message: string; readonly fields: object }[];
}

export function createLogLines(): LogLines {
  const lines: LogLines["lines"] = [];
  const writerFor = (level: string) => (fields: object, message: string) => {
    // A line of JSON has no undefined fields.
    const written = Object.entries(fields).filter(([, value]) => value !== undefined);
    lines.push({ level, message, fields: Object.fromEntries(written) });
  };
  return {
    lines,
    debug: writerFor("debug"),
    info: writerFor("info"),
    warn: writerFor("warn"),
    error: writerFor("error"),
  };
}

/** The defaults, with free ports. */
export const TEST_CONFIGURATION = await createConfiguration({
  ports: { http: 0, grpc: 0, admin: 0 },
  policies: POLICIES,
});

/** Starts a service on free ports, and drains it after the test. */
export async function startTestService(
  context: Scope,
  overrides: Partial<Configuration> = {},
  ports: ServicePorts = {},
): Promise<{ service: Service; log: LogLines; http: HttpClient; grpc: GrpcClient }> {
  const log = createLogLines();
  const configuration = { ...TEST_CONFIGURATION, ...overrides };
  const service = await startService(configuration, {
    logger: log,
    openAdminToken: () => ADMIN_TOKEN,
    ...ports,
  });
  const grpc = createGrpcClient(service.addresses.grpc.port);
  context.onTestFinished(async () => {
    grpc.close();
    await service.drain();
  });
  return { service, log, grpc, http: createHttpClient(service.addresses.http.port) };
}

/** An HTTP response. `json` is undefined if the body is not JSON. */
export interface HttpAnswer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly text: string;
  readonly json: unknown;
}

export type HttpClient = (
  method: string,
  path: string,
  body?: unknown,
  options?: Pick<ClientRequestArgs, "headers" | "agent">,
) => Promise<HttpAnswer>;

/** Sends over loopback. A body that is neither string nor bytes goes as JSON. */
export function createHttpClient(port: number, commonHeaders = {}): HttpClient {
  return (method, path, body, options = {}) => {
    const isRaw = body === undefined || typeof body === "string" || Buffer.isBuffer(body);
    const payload = isRaw ? body : JSON.stringify(body);
    const headers = {
      ...(payload === undefined ? {} : { "content-type": "application/json" }),
      ...commonHeaders,
      ...options.headers,
    };

    return new Promise((resolve, reject) => {
      const target = { host: "127.0.0.1", port, method, path, agent: false as const };
      const request = httpRequest({ ...target, ...options, headers }, (response) => {
        const chunks: Buffer[] = [];
        response.on("data", (chunk: Buffer) => chunks.push(chunk));
        response.on("error", reject);
        response.on("end", () => {
          const text = Buffer.concat(chunks).toString("utf8");
          resolve({
            status: response.statusCode!,
            headers: response.headers,
            text,
            json: parseJsonOrUndefined(text),
          });
        });
      });
      request.on("error", reject);
      request.end(payload);
    });
  };
}

/** Like createHttpClient(), with the local admin token. */
export const createAdminClient = (port: number) => createHttpClient(port, AS_ADMIN);

function parseJsonOrUndefined(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** A client that is made from the proto file alone. */
export interface GrpcClient {
  /** Calls a method of tidegate.v1.RateLimiter; answers a plain object, absent fields left out. */
  call(
    method: string,
    request: object,
    headers?: Record<string, string>,
  ): Promise<Record<string, unknown>>;
  /** Calls a method with bytes as they are. */
  callBytes(method: string, bytes: Buffer): Promise<Buffer>;
  readonly channel: Client;
  close(): void;
}

const root = new protobuf.Root().loadSync(PROTO_FILE, { keepCase: true });
const { methods } = root.lookupService("tidegate.v1.RateLimiter");

export function createGrpcClient(
  port: number,
  security = credentials.createInsecure(),
): GrpcClient {
  // With TLS, grpc-js would send the IP address as the server's name, which Node 26 rejects.
  const options = security._isSecure() ? { "grpc.ssl_target_name_override": "localhost" } : {};
  const channel = new Client(`127.0.0.1:${port}`, security, options);
  const callBytes = (method: string, bytes: Buffer, headers = {}) => {
    const metadata = Metadata.fromHttp2Headers(headers);
    const asBytes = (value: Buffer) => value;
    return new Promise<Buffer>((resolve, reject) => {
      const path = `/tidegate.v1.RateLimiter/${method}`;
      channel.makeUnaryRequest(
        path,
        asBytes,
        asBytes,
        bytes,
        metadata,
        (error: ServiceError | null, value) => {
          if (error !== null) reject(error);
          else resolve(value!);
        },
      );
    });
  };

  return {
    channel,
    callBytes,
    async call(method, request, headers) {
      const { requestType, responseType } = methods[method]!;
      const bytes = root.lookupType(`tidegate.v1.${requestType}`).encode(request).finish();
      const type = root.lookupType(`tidegate.v1.${responseType}`);
      const answer = type.decode(await callBytes(method, Buffer.from(bytes), headers));
      return type.toObject(answer, { longs: Number });
    },
    close: () => channel.close(),
  };
}

/** Reads a decision like a client: absent fields have their defaults. */
export function withDefaults(response: Record<string, unknown>): Record<string, unknown> {
  const flags = { soft: false, near_limit: false, shadow: false };
  const numbers = { limit: 0, remaining: 0, reset_after_ms: 0, delay_ms: 0 };
  return { allowed: false, ...flags, ...numbers, ...response };
}

/** Returns a decision with these fields, for tests of its consumers. */
export function decisionWith(fields: Partial<Decision> = {}): Decision {
  return {
    allowed: true,
    policy: "api",
    key: "user:42",
    limitName: "api",
    limit: 100,
    remaining: 99,
    retryAfterMs: 0,
    resetAfterMs: 100,
    delayMs: 0,
    soft: false,
    nearLimit: false,
    shadow: false,
    source: "local",
    ...fields,
  };
}

/** A shared store whose results the test sets. */
export type ManualStore = SharedTestStore & StoreControls;

interface StoreControls {
  /** Decisions that wait, oldest first. */
  readonly waiting: {
    readonly key: string;
    readonly allow: () => void;
    readonly fail: (error: unknown) => void;
  }[];
  /** Answers each ping. Without it, pings succeed at once. */
  pingAnswer: (() => Promise<void>) | undefined;
  /** How often the limiter has detached from the store. */
  released: number;
}

export function createManualStore(): ManualStore {
  const waiting: ManualStore["waiting"] = [];
  return asShared<StandIn & StoreControls>({
    waiting,
    pingAnswer: undefined,
    released: 0,
    peek(part) {
      return this.check(part);
    },
    check({ policy, key, cost }) {
      return new Promise((resolve, reject) => {
        const allow = () => resolve(decisionOf(policy, key, cost));
        waiting.push({ key, allow, fail: reject });
      });
    },
    ping() {
      return this.pingAnswer?.();
    },
    run: async () => {
      throw new Error("only checks are asked for");
    },
    attach: () => undefined,
    detach() {
      this.released += 1;
    },
  });
}

/** Returns the decision of a store that allows the first request of a key. */
function decisionOf(policy: Policy, key: string, cost: number): Decision {
  const limit = policy.limits[0]!.limit;
  return decisionWith({
    policy: policy.name,
    key,
    limitName: policy.limitNames[0]!,
    limit,
    remaining: limit - cost,
    resetAfterMs: 1_000,
    source: "store",
  });
}

/** Timers that move on command. Their timestamps begin at noon UTC on 31 January 2027. */
export interface ManualTimers extends Timers {
  /** Moves the time on, and runs the jobs that come due, in order of time. */
  advance(ms: number): void;
}

interface Job {
  atMs: number;
  /** Undefined for a job that runs once. */
  readonly everyMs: number | undefined;
  readonly work: () => void;
}

export function createManualTimers(): ManualTimers {
  let nowMs = 0;
  let jobs: Job[] = [];

  const remove = (job: Job) => {
    jobs = jobs.filter((other) => other !== job);
  };
  const add = (ms: number, everyMs: number | undefined, work: () => void) => {
    const job = { atMs: nowMs + ms, everyMs, work };
    jobs.push(job);
    return () => remove(job);
  };
  const firstDue = (untilMs: number): Job | undefined =>
    jobs.filter(({ atMs }) => atMs <= untilMs).sort((a, b) => a.atMs - b.atMs)[0];

  return {
    now: () => nowMs,
    timestamp(agoMs = 0) {
      return new Date(Date.UTC(2027, 0, 31, 12) + nowMs - agoMs).toISOString();
    },
    after: (ms, work) => add(ms, undefined, work),
    every: (ms, work) => add(ms, ms, work),
    afterTick: systemTimers.afterTick,
    advance(ms) {
      const untilMs = nowMs + ms;
      for (let job = firstDue(untilMs); job !== undefined; job = firstDue(untilMs)) {
        nowMs = job.atMs;
        if (job.everyMs === undefined) remove(job);
        else job.atMs += job.everyMs;
        job.work();
      }
      nowMs = untilMs;
    },
  };
}

/** Waits for a condition that other parts of this process, or the loopback, will fulfil. */
export function until(condition: () => boolean): Promise<void> {
  const attempt = () => {
    if (!condition()) throw new Error(`never came true: ${condition}`);
  };
  const pauseMs = 1;
  return eventually(attempt, undefined, pauseMs);
}
