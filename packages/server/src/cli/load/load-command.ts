// `tidegate load`: sends checks to running services at a steady rate, and shows their answers and latencies.

import type { CheckRequest } from "tidegate";
import { systemTimers } from "../../base/timers.ts";
import { CommandError, type Context, EXIT, type Output } from "../context.ts";
import type { Credentials } from "../credentials.ts";
import { distrustError, readCredentials } from "../credentials.ts";
import { createPaint, type Paint } from "../paint.ts";
import { createProgressBar } from "../progress-bar.ts";
import { stopSignal } from "../stop-signal.ts";
import { createGrpcClient } from "./grpc-client.ts";
import { createHttpClient } from "./http-client.ts";
import { type LoadTest, startLoad } from "./load.ts";
import type { LoadClient } from "./load-client.ts";
import { createRequests, goalsOf, type LoadArguments, planOf, urlsOf } from "./load-options.ts";
import { reportOf, sayHeader, sayIntroduction, saySecond, saySummary } from "./load-report.ts";

/** Runs the test. Returns 0, or 1 if a goal was missed. */
export async function load(options: LoadArguments, context: Context): Promise<number> {
  const { stdout, stderr, environment } = context;
  const plan = planOf(options);
  const goals = goalsOf(options);
  const urls = urlsOf(options);
  const nextRequest = createRequests(options);
  const credentials = readCredentials(context);
  const connectAll = () => urls.map((url) => connect(url, credentials));
  const clients = Array.from({ length: options.connections ?? 1 }, connectAll).flat();
  try {
    for (const [index, client] of clients.entries()) {
      await probe(urls[index % urls.length]!, client, nextRequest());
    }
    // With --json, standard output has the JSON alone.
    const output = options.json ? stderr : stdout;
    const paint = createPaint(output, environment);
    output.write(sayIntroduction(options, urls, paint));
    const stopped = stopSignal();
    const before = performance.eventLoopUtilization();
    const running = startLoad(plan, clients, nextRequest, systemTimers);
    const endView = showEachSecond(running, plan.requests, output, paint);
    await Promise.race([running.traffic.ended, stopped]);
    running.traffic.stop();
    endView();
    const { utilization } = performance.eventLoopUtilization(before);
    const report = reportOf(running, plan, goals, utilization);
    if (options.json) stdout.write(`${JSON.stringify(report, undefined, 2)}\n`);
    output.write(saySummary(report, paint));
    return report.goals.every(({ met }) => met) ? EXIT.ok : EXIT.failed;
  } finally {
    for (const client of clients) client.close();
  }
}

function connect(url: URL, credentials: Credentials): LoadClient {
  return url.protocol.startsWith("grpc")
    ? createGrpcClient(url.href, systemTimers, credentials)
    : createHttpClient(url.href.replace(/\/+$/, ""), systemTimers, credentials);
}

/** Opens the connection with a check that costs nothing. Throws CommandError if the service cannot be tested. */
async function probe({ href }: URL, client: LoadClient, request: CheckRequest): Promise<void> {
  await client.check({ ...request, cost: 0 }).catch((error: Error) => {
    throw distrustError(href, error) ?? new CommandError(describeFailure(href, error));
  });
}

function describeFailure(url: string, { code = "", message }: NodeJS.ErrnoException): string {
  if (/^(ERR_HTTP2_ERROR|HPE_|ERR_SSL_|EPROTO)/.test(code)) {
    return (
      `${url} speaks another protocol (${message}).\n` +
      "Write grpc:// before the address of the gRPC port, and http:// before that of the HTTP port.\n" +
      "With TLS, write grpcs:// and https://."
    );
  }
  if (
    /^(grpc|http):/.test(url) &&
    (code === "ECONNRESET" || message === "the connection was closed")
  ) {
    return `${url} closed the connection.\nIf the service has TLS, write grpcs:// or https:// in --url.`;
  }
  if (!/^E[A-Z]/.test(code)) return `${url} gave no decision: ${message}`;
  return (
    `nothing answers at ${url} (${message}).\n` +
    "Start the service with `tidegate serve`, or set its address with --url."
  );
}

/** Writes a line each second. Returns the function that writes the last one. */
function showEachSecond(
  running: LoadTest,
  requests: number,
  output: Output,
  paint: Paint,
): () => void {
  const bar = createProgressBar(output);
  const startedMs = systemTimers.now();
  let shownMs = startedMs;
  const showRecent = () => {
    const nowMs = systemTimers.now();
    const recent = running.takeRecent();
    const second = Math.round((nowMs - startedMs) / 1_000);
    bar.clear();
    output.write(saySecond(second, (nowMs - shownMs) / 1_000, recent, paint));
    shownMs = nowMs;
  };
  output.write(sayHeader(paint));
  const cancel = systemTimers.every(1_000, () => {
    showRecent();
    bar.show(running.traffic.sent / requests, "Ctrl-C ends the test early.");
  });
  return () => {
    cancel();
    showRecent();
  };
}
