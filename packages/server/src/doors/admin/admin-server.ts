// The admin port: metrics, health probes and the admin API. It is separate, so that callers need no access to it.

import type { IncomingHttpHeaders, RequestListener, ServerResponse } from "node:http";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import type { Access } from "../../access/access.ts";
import { problemOf } from "../../base/problem.ts";
import type { Timers } from "../../base/timers.ts";
import { readVersion } from "../../base/version.ts";
import { sendProblem } from "../../net/http/answer.ts";
import { createWebServer } from "../../net/http/web-server.ts";
import { listenError } from "../../net/listen-error.ts";
import { type Listening, listen } from "../../net/tcp-server.ts";
import type { AdminNode } from "../../node/admin-node.ts";
import type { Readiness } from "../../node/readiness.ts";
import type { ServiceTelemetry } from "../../node/service-telemetry.ts";
import { MEDIA_TYPES } from "../../telemetry/exposition.ts";

export interface AdminServer {
  readonly port: number;
  close(): Promise<void>;
}

export interface AdminOptions extends Listening {
  readonly host: string;
  readonly port: number;
  readonly access: Access;
  readonly node: AdminNode;
  readonly telemetry: ServiceTelemetry;
  readonly readiness: Readiness;
  readonly timers: Timers;
  /** Certificates in PEM, by the name of the port that uses them. */
  readonly certificates: Readonly<Record<string, string>>;
  /** Receives errors that no request caused. */
  readonly unexpected: (error: unknown) => void;
}

interface Content {
  readonly status: number;
  readonly type: string;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
}

type Page = (accept: string) => Promise<Content>;

const compress = promisify(gzip);
/** Each content is compressed once, however many requests share it: a gzip stream takes 250 KiB. */
const COMPRESSED = new WeakMap<Content, Promise<Buffer>>();
/** Smaller bodies fit into one packet anyway. */
const MIN_COMPRESSED = 1_024;

const JSON_TYPE = "application/json; charset=utf-8";
const TEXT_TYPE = "text/plain; charset=utf-8";

/**
 * Starts the server.
 * @throws TidegateError INVALID_OPTION, field "adminPort", if the port is not available.
 */
export async function startAdminServer(options: AdminOptions): Promise<AdminServer> {
  const { host, port, unexpected } = options;
  const pages = createPages(options);
  const api = loadApi(options);
  const server = createWebServer(options, (request, response) => {
    if (request.url!.startsWith("/admin/")) return api(request, response);
    request.resume();
    const path = (request.url ?? "/").split("?", 1)[0]!;
    const page = pages.get(path) ?? dashboardPage(path);
    if (page === undefined) {
      send(
        response,
        404,
        TEXT_TYPE,
        `Unknown path. This port has ${[...pages.keys()].join(", ")}.\n`,
      );
    } else if (request.method !== "GET" && request.method !== "HEAD") {
      response.setHeader("Allow", "GET, HEAD");
      send(response, 405, TEXT_TYPE, "Use GET or HEAD.\n");
    } else {
      answer(page, request.headers, response).catch((error: unknown) => {
        unexpected(error);
        send(response, 500, TEXT_TYPE, "Internal error; the log of the service has the cause.\n");
      });
    }
  });
  return {
    port: await listen(server, host, port).catch((error: unknown) => {
      throw listenError("adminPort", host, port, error);
    }),
    close() {
      return new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      });
    },
  };
}

/** Loads the admin API with its first request, so that the service starts faster. */
function loadApi(options: AdminOptions): RequestListener {
  let api: RequestListener | undefined;
  return (request, response) => {
    import("./admin-api.ts").then(
      ({ createAdminApi }) => {
        api ??= createAdminApi(options);
        api(request, response);
      },
      (error: unknown) =>
        sendProblem(response, options.readiness, problemOf(error, options.unexpected)),
    );
  };
}

async function answer(
  page: Page,
  { accept = "", "accept-encoding": encodings = "" }: IncomingHttpHeaders,
  response: ServerResponse,
): Promise<void> {
  const content = await page(accept);
  const { status, type, body, headers = {} } = content;
  response.setHeaders(new Map(Object.entries(headers)));
  response.setHeader("Vary", "Accept, Accept-Encoding");
  if (
    body.length < MIN_COMPRESSED ||
    !/\bgzip\b(?!\s*;\s*q=0(\.0*)?(?![.\d]))/i.test(String(encodings))
  ) {
    send(response, status, type, body);
    return;
  }
  if (!COMPRESSED.has(content)) COMPRESSED.set(content, compress(body));
  const compressed = await COMPRESSED.get(content)!;
  response.setHeader("Content-Encoding", "gzip");
  send(response, status, type, compressed);
}

function createPages({ readiness, ...sources }: AdminOptions): Map<string, Page> {
  let writer: ReturnType<typeof loadWriter> | undefined;
  const loadWriter = async () => {
    const [{ writeMetrics }, { watchProcess }] = await Promise.all([
      import("../../node/metrics.ts"),
      import("../../telemetry/process-metrics.ts"),
    ]);
    const options = {
      ...sources,
      control: sources.node.control,
      readProcess: watchProcess(readVersion()),
    };
    return (format: keyof typeof MEDIA_TYPES) =>
      writeMetrics(options, format).then((body) => ({
        status: 200,
        type: MEDIA_TYPES[format],
        body,
      }));
  };
  /** Texts that are being written. Requests at the same time share one, so many of them cost no more. */
  const pending = new Map<string, Promise<Content>>();
  return new Map<string, Page>([
    [
      "/metrics",
      async (accept) => {
        // Loaded by the first scrape, so that the service starts faster. Events are counted from the start.
        writer ??= loadWriter().catch((error: unknown) => {
          // The next scrape tries again.
          writer = undefined;
          throw error;
        });
        const write = await writer;
        const format = accept.includes("application/openmetrics-text")
          ? "openmetrics"
          : "prometheus";
        const text = pending.get(format) ?? write(format).finally(() => pending.delete(format));
        pending.set(format, text);
        return text;
      },
    ],
    ["/healthz", async () => ({ status: 200, type: JSON_TYPE, body: '{"alive":true}' })],
    [
      "/readyz",
      async () => {
        const answer = readiness.check();
        return { status: answer.ready ? 200 : 503, type: JSON_TYPE, body: JSON.stringify(answer) };
      },
    ],
  ]);
}

/** The first visit loads the dashboard, so that the service starts faster. */
function dashboardPage(path: string): Page | undefined {
  if (path !== "/" && !path.startsWith("/dashboard/")) return undefined;
  return async () => (await import("./dashboard/dashboard-files.ts")).readDashboardFile(path);
}

function send(response: ServerResponse, status: number, type: string, body: string | Buffer): void {
  response.writeHead(status, {
    "Content-Type": type,
    "Content-Length": Buffer.byteLength(body),
    "Cache-Control": "no-store",
  });
  response.end(body);
}
