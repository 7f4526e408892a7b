// Shared by the adapters, which translate the terms of the contracts for each framework.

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
  let closed = 0;
  const changes = watchChanges();
  server.on("connection", (socket) => {
    socket.once("close", () => {
      closed += 1;
      changes.tell();
    });
  });

  return {
    url: `http://127.0.0.1:${port}`,
    untilClosed: (count) => changes.until(() => closed >= count),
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

/** Returns a function that translates the options of a test. */
export function translator<Options extends FrameworkOptions>(translation: Translation<Options>) {
  /** Adapts a function of the request, or an object with one for each policy. Fixed values stay as they are. */
  function translateCallbacks(value: unknown): unknown {
    if (typeof value === "function") return (request: never) => value(translation.request(request));
    if (typeof value !== "object" || Array.isArray(value)) return value;
    return Object.fromEntries(
      Object.entries(value!).map(([name, one]) => [name, translateCallbacks(one)]),
    );
  }

  function translateRefundWhen(value: GuardOptions["refundWhen"]): unknown {
    if (typeof value === "function") {
      return (...args: RefundArguments<Options>) => value(translation.response(...args));
    }
    if (!value) return value;
    return Object.fromEntries(
      Object.entries(value).map(([name, one]) => [name, translateRefundWhen(one)]),
    );
  }

  function translateOnDenied(behaviour: GuardOptions["onDenied"]): unknown {
    if (behaviour === undefined) return undefined;
    if (behaviour === "throw") return async () => fail();
    return translation[behaviour];
  }

  return ({ policy, key, cost, plan, limits, skip, onDenied, refundWhen, ...rest }: GuardOptions) =>
    ({
      ...rest,
      ...(translateCallbacks({ policy, key, cost, plan, limits, skip }) as object),
      onDenied: translateOnDenied(onDenied),
      refundWhen: translateRefundWhen(refundWhen),
    }) as unknown as Options;
}

export function seenInNode({
  url,
  headers,
}: {
  url?: string | undefined;
  headers: IncomingHttpHeaders;
}): SeenRequest {
  return { path: url!, header: (name) => headers[name] as string | undefined };
}

export function seenInWeb({ url, headers }: Request): SeenRequest {
  return { path: new URL(url).pathname, header: (name) => headers.get(name) ?? undefined };
}

/** The body with which error handlers answer. */
export function errorBody(error: unknown): object {
  const { code, field, message } = error as Record<string, unknown>;
  return { code, field, message };
}
