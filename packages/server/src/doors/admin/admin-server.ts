// The paths of the admin port.

import type { IncomingHttpHeaders, RequestListener, ServerResponse } from "node:http";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import { problemOf } from "../../base/problem.ts";
import { readVersion } from "../../base/version.ts";
import { sendProblem } from "../../net/http/answer.ts";
import { createWebServer } from "../../net/http/web-server.ts";
import type { PortSettings } from "../../net/listen-error.ts";
import { listen } from "../../net/tcp-server.ts";
import { type Format, MEDIA_TYPES, type Metric } from "../../telemetry/exposition.ts";
import type { DoorContext, OpenDoor } from "../door.ts";

interface Content {
  readonly status: number;
  readonly type: string;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
}

type AdminPage = (accept: string) => Promise<Content>;

const compress = promisify(gzip);
/** Each content is compressed once, however many requests share it: a gzip stream takes 250 KiB. */
const COMPRESSED = new WeakMap<Content, Promise<Buffer>>();
/** Smaller bodies fit into one packet anyway. */
const MIN_COMPRESSED = 1_024;

const JSON_TYPE = "application/json; charset=utf-8";
const TEXT_TYPE = "text/plain; charset=utf-8";

/** @throws ListenError if the port is not available. */
export async function startAdminServer(
  options: DoorContext,
  port: PortSettings,
): Promise<OpenDoor> {
  const { unexpected } = options;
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
    address: await listen(server, port),
    drain(graceMs) {
      // Probes and scrapes are answered until the end.
      if (graceMs > 0) return undefined;
      return new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      });
    },
  };
}

/** Loads the admin API with its first request, so that the service starts faster. */
function loadApi(options: DoorContext): RequestListener {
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
  page: AdminPage,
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

function createPages({ readiness, metrics, timers }: DoorContext): Map<string, AdminPage> {
  let readProcess: (() => Promise<Metric[]>) | undefined;
  metrics.add(async function* () {
    // Loaded by the first scrape, so that the service starts sooner.
    const { watchProcess } = await import("../../telemetry/process-metrics.ts");
    readProcess ??= watchProcess(readVersion());
    yield* await readProcess();
  });
  const write = async (format: Format) => {
    return { status: 200, type: MEDIA_TYPES[format], body: await metrics.write(format, timers) };
  };
  /** Texts that are being written. Requests at the same time share one, so many of them cost no more. */
  const pending = new Map<string, Promise<Content>>();
  return new Map<string, AdminPage>([
    [
      "/metrics",
      async (accept) => {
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
function dashboardPage(path: string): AdminPage | undefined {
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
