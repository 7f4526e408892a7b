// The middleware contract is one suite of tests for all frameworks, so its options see requests and responses in a
// neutral form. Each framework has an adapter that turns those options into its own, and starts a server. This file has
// what the adapters share: listen() and translator().

import { once } from "node:events";
import {
  createServer,
  type IncomingHttpHeaders,
  type RequestListener,
  type Server,
} from "node:http";
import type { AddressInfo } from "node:net";
import {
  fail,
  type GuardOptions,
  type RunningServer,
  type SeenRequest,
  type SeenResponse,
} from "./contract-setup.ts";
import { watchChanges } from "./until.ts";

/** Starts a server on a free port of loopback. */
export async function listen(
  application: RequestListener | Server,
): Promise<Omit<RunningServer, "handled">> {
  const server = typeof application === "function" ? createServer(application) : application;
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;

  let closing: Promise<void> | undefined;
  let closedConnections = 0;
  const changes = watchChanges();
  server.on("connection", (socket) => {
    socket.once("close", () => {
      closedConnections += 1;
      changes.tell();
    });
  });

  return {
    url: `http://127.0.0.1:${port}`,
    untilClosed: (count) => changes.until(() => closedConnections >= count),
    close() {
      closing ??= new Promise((resolve, reject) => {
        server.close((error) => (error ? reject(error) : resolve()));
        server.closeAllConnections();
      });
      return closing;
    },
  };
}

type Callback = (...args: never) => unknown;
type FrameworkOptions = { readonly onDenied?: Callback; readonly refundWhen?: unknown };
/** What the framework passes to `refundWhen`. The first argument is its request. */
type RefundArguments<Options extends FrameworkOptions> = Parameters<
  Extract<Options["refundWhen"], Callback>
>;

/** How one framework shows a request and a response to its callbacks, and how its onDenied is written. */
interface Translation<Options extends FrameworkOptions> {
  request(request: RefundArguments<Options>[0]): SeenRequest;
  response(...args: RefundArguments<Options>): SeenResponse;
  /** An onDenied that answers 418. */
  readonly answer: Options["onDenied"];
  /** An onDenied that lets the request go on. */
  readonly pass: Options["onDenied"];
}

/** Returns a function that turns the neutral options of a guard into those of the framework. */
export function translator<Options extends FrameworkOptions>(translation: Translation<Options>) {
  /** Adapts a function of the request, or an object with one for each policy. Fixed values stay as they are. */
  function translateCallbacks(value: unknown): unknown {
    if (typeof value === "function") return (request: never) => value(translation.request(request));
    if (typeof value !== "object" || Array.isArray(value)) return value;
    return Object.fromEntries(
      Object.entries(value!).map(([policy, entry]) => [policy, translateCallbacks(entry)]),
    );
  }

  /** Adapts a function of the response, or an object with one for each policy. */
  function translateRefundWhen(value: GuardOptions["refundWhen"]): unknown {
    if (typeof value === "function") {
      return (...args: RefundArguments<Options>) => value(translation.response(...args));
    }
    if (!value) return value;
    return Object.fromEntries(
      Object.entries(value).map(([policy, entry]) => [policy, translateRefundWhen(entry)]),
    );
  }

  function translateOnDenied(behaviour: GuardOptions["onDenied"]): unknown {
    if (behaviour === undefined) return undefined;
    if (behaviour === "throw") return async () => fail();
    return translation[behaviour];
  }

  return ({
    policy,
    key,
    cost,
    plan,
    limits,
    grants,
    skip,
    onDenied,
    refundWhen,
    ...rest
  }: GuardOptions) =>
    ({
      ...rest,
      ...(translateCallbacks({ policy, key, cost, plan, limits, grants, skip }) as object),
      onDenied: translateOnDenied(onDenied),
      refundWhen: translateRefundWhen(refundWhen),
    }) as unknown as Options;
}

interface NodeRequest {
  readonly url?: string | undefined;
  readonly headers: IncomingHttpHeaders;
}

/** Turns a request of node:http into the neutral form. */
export function seenInNode({ url, headers }: NodeRequest): SeenRequest {
  return { path: url!, header: (name) => headers[name] as string | undefined };
}

/** Turns a standard Request into the neutral form. */
export function seenInWeb({ url, headers }: Request): SeenRequest {
  return { path: new URL(url).pathname, header: (name) => headers.get(name) ?? undefined };
}

/** The header fields of a handler's response. A test chooses them with the request's header x-respond, as JSON. */
export function responseHeadersFor(request: SeenRequest): Record<string, string> {
  return JSON.parse(request.header("x-respond") ?? "{}");
}

/** The body with which error handlers answer. */
export function errorBody(error: unknown): object {
  const { code, field, message } = error as Record<string, unknown>;
  return { code, field, message };
}
