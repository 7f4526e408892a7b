// The middleware contract is one suite of tests that runs against every framework. A test describes a server in neutral
// terms, as a list of *guards*, each with the options of one middleware. The framework's *adapter* builds and starts
// that server. This file has those terms, a limiter on a manual clock, and helpers that send requests.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import {
  type Cost,
  concurrency,
  createLimiter,
  type Decision,
  fixedWindow,
  type Grant,
  type HeaderVersion,
  type Limit,
  type Limiter,
  type LimiterOptions,
  leakyBucket,
  memoryStore,
  type PolicyOptions,
  type Store,
  tokenBucket,
} from "tidegate";
import { wrapStore } from "tidegate/internal";
import { protocolOf } from "tidegate-test-support/stores";
import type { RefundWhen } from "../../src/middleware/core/options/refund-when.ts";
import { createManualClock } from "../support/manual-clock.ts";
import { createManualTimer } from "./manual-timer.ts";
import { watchChanges } from "./until.ts";
import { watchStore } from "./watched-store.ts";

// The terms of the contract

/** A request, independent of the framework, for the key, policy, cost and skip functions of a test. */
export interface SeenRequest {
  readonly path: string;
  header(name: string): string | undefined;
}

/** A response, independent of the framework, for the refund function of a test. */
export interface SeenResponse {
  readonly status: number;
  /** Whether it was sent completely. */
  readonly sent: boolean;
}

type MaybePromise<Value> = Value | Promise<Value>;
type FromRequest<Value> = (request: SeenRequest) => MaybePromise<Value>;
type ByPolicy<Value> = FromRequest<Value> | Record<string, FromRequest<Value>>;

/** Options of one middleware, in the terms of the tests. */
export interface GuardOptions {
  readonly limiter: Limiter;
  readonly policy: string | string[] | ((request: SeenRequest) => MaybePromise<string | string[]>);
  readonly key?: ByPolicy<string | number | bigint | undefined>;
  readonly cost?: Cost | ByPolicy<Cost>;
  readonly plan?: string | ByPolicy<string | undefined>;
  readonly limits?: ByPolicy<Limit[] | null>;
  readonly grants?: ByPolicy<Grant[] | null>;
  readonly skip?: (request: SeenRequest) => boolean | Promise<boolean>;
  /** "answer": onDenied answers 418 with the limit's name; "pass": it lets the request go on; "throw": it throws. */
  readonly onDenied?: "answer" | "pass" | "throw";
  readonly refundWhen?: RefundWhen<(response: SeenResponse) => boolean>;
  readonly headers?: boolean | HeaderVersion;
  readonly legacyHeaders?: boolean | "unix-time";
  readonly ipv6Prefix?: number;
  readonly onWarning?: (warning: { code: string; message: string }) => void;
}

/** A server that guards every path and method, in order, and then responds with `req.rateLimit` as JSON. */
export interface ServerOptions {
  readonly guards: readonly GuardOptions[];
  /** Returns the status of the response, at once or later. Errors go to the error handler. Default: 200 at once. */
  readonly answer?: (request: SeenRequest) => number | Promise<number>;
  /** Proxies that the framework trusts: its default, that many, these IP ranges, or anyone. */
  readonly trustProxy?: boolean | number | string[];
}

/** Returns the option `trustProxy` of a middleware for the setting of a test. */
export function proxyOptionsOf(setting: Required<ServerOptions>["trustProxy"]) {
  if (setting === false) return {};
  return { trustProxy: setting === true ? ["0.0.0.0/0"] : setting };
}

/** Returns Fastify's option `trustProxy`, which takes no number of proxies. */
export function fastifyTrustOf(setting: Required<ServerOptions>["trustProxy"]) {
  if (typeof setting !== "number") return setting;
  return setting === 0 ? [] : "127.0.0.1";
}

/** A running server. Its error handler answers 500 with {"code", "field", "message"}. */
export interface RunningServer {
  readonly url: string;
  /** Returns the number of requests that passed all guards. */
  handled(): number;
  /** Resolves when the server has seen this many connections close. */
  untilClosed(count: number): Promise<void>;
  close(): Promise<void>;
}

/** One framework. */
export interface MiddlewareAdapter {
  readonly name: string;
  /** Matches its setting for proxies in a message. */
  readonly proxySetting: RegExp;
  /** Whether it hides the address of the connection, so that one proxy is always trusted. */
  readonly hidesAddress?: boolean;
  /** Whether an error leaves the middleware without a response on which it could set headers. */
  readonly losesHeadersOfErrors?: boolean;
  /** Whether its limiter is a client of the service, which keeps its own grants and policies. */
  readonly usesService?: boolean;
  /** Content-Type of a denial. Default: application/problem+json. */
  readonly problemType?: string;
  serve(options: Required<ServerOptions>): Promise<Omit<RunningServer, "handled">>;
}

/** Starts a server that is closed when the suite is over. */
export type Serve = (options: ServerOptions) => Promise<RunningServer>;

// The limiter and the application

/** A key function: the header x-user, or "nobody". */
export const byUser = (request: SeenRequest) => request.header("x-user") ?? "nobody";

const POLICIES: Record<string, PolicyOptions> = {
  api: { limits: [tokenBucket({ capacity: 3, refill: "1/10s" })] },
  login: { limits: [fixedWindow({ limit: 2, window: "1m" })] },
  both: {
    limits: [
      tokenBucket({ capacity: 5, refill: "1/s", name: "burst" }),
      fixedWindow({ limit: 2, window: "1d", name: "daily" }),
    ],
  },
  mail: { limits: [leakyBucket({ rate: "1/s", queue: 2 })] },
  exports: { limits: [concurrency({ limit: 2, ttl: "30s" })] },
};

/** The options of each limiter from createSetup(), for an adapter that serves it over the network. */
export const optionsOf = new WeakMap<Limiter, LimiterOptions>();

/**
 * Creates a limiter with POLICIES and `morePolicies`, and the clock, timer and watched store that it runs on.
 * @param baseStore Default: a memory store.
 */
export function createSetup(
  baseStore?: Store,
  morePolicies: Record<string, PolicyOptions> = {},
  defaultPolicy?: string,
) {
  const clock = createManualClock();
  const timer = createManualTimer(clock);
  const store = watchStore(protocolOf(baseStore ?? memoryStore({ clock })));
  const options = {
    policies: { ...POLICIES, ...morePolicies },
    store: wrapStore(store),
    clock,
    internal: { timer },
    ...(defaultPolicy === undefined ? {} : { defaultPolicy }),
  };
  const limiter = createLimiter(options);
  optionsOf.set(limiter, options);
  return { clock, timer, store, limiter };
}

/** Makes each handler wait until the test lets it answer, in any order. */
export function createGate() {
  const handlers: ((status: number) => void)[] = [];
  const changes = watchChanges();
  return {
    answer() {
      return new Promise<number>((resolve) => {
        handlers.push(resolve);
        changes.tell();
      });
    },
    /** Resolves when this many handlers have begun. */
    untilBegun: (count: number) => changes.until(() => handlers.length >= count),
    /** Lets one handler respond. They are numbered from 0, in the order in which they began. */
    open: (index: number, status = 200) => handlers[index]!(status),
  };
}

/** Collects the warnings that are passed to `onWarning`. */
export function createWarningLog() {
  const codes: string[] = [];
  const messages: string[] = [];
  const onWarning = ({ code, message }: { code: string; message: string }) => {
    codes.push(code);
    messages.push(message);
  };
  return { codes, messages, onWarning };
}

/** A broken function of the application. */
export function fail(): never {
  throw new Error("broken on purpose");
}

// Requests and responses

/** Sends a GET. */
export function get(
  server: Pick<RunningServer, "url">,
  headers: Record<string, string> = {},
  path = "/",
  signal?: AbortSignal,
): Promise<Response> {
  return fetch(`${server.url}${path}`, { headers, ...(signal === undefined ? {} : { signal }) });
}

/** Sends a GET, and returns the status of its response. */
export async function statusOf(
  server: RunningServer,
  headers: Record<string, string> = {},
): Promise<number> {
  return (await get(server, headers)).status;
}

/** Sends a GET, and reads its response to the end. */
export async function getWhole(server: RunningServer): Promise<void> {
  await (await get(server)).text();
}

/** Sends a GET whose client will leave. `disconnect()` aborts it, and asserts that it had no response yet. */
export function getAndLeave(server: RunningServer) {
  const abort = new AbortController();
  const response = get(server, {}, "/", abort.signal);
  return {
    async disconnect(): Promise<void> {
      abort.abort();
      await assert.rejects(response, { name: "AbortError" });
    },
  };
}

/** Reads the decision with which a handler has answered. */
export async function readDecision(response: Response): Promise<Decision> {
  return (await response.json()) as Decision;
}

/** The fields that tests read. An error handler sends the first three, and a denial the others. */
interface FailureBody {
  readonly code: string;
  readonly field: string;
  readonly message: string;
  readonly detail: string;
  readonly "violated-policies": string[];
}

/** Reads the body of an error or of a denial. */
export async function readFailure(response: Response): Promise<FailureBody> {
  return (await response.json()) as FailureBody;
}

/** Sends several requests at once over one connection, without waiting for responses. */
export async function pipeline(server: RunningServer, count: number): Promise<Socket> {
  const { host, hostname, port } = new URL(server.url);
  const socket = connect(Number(port), hostname);
  await once(socket, "connect");
  const request = `POST / HTTP/1.1\r\nHost: ${host}\r\nContent-Type: text/plain\r\nContent-Length: 2\r\n\r\n{}`;
  socket.write(request.repeat(count));
  return socket;
}

/** Returns the units that a key has left. */
export async function remaining(limiter: Limiter, policy: string, key = "nobody"): Promise<number> {
  return (await limiter.peek({ policy, key, cost: 0 })).remaining;
}
