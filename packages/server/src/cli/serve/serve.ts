// `tidegate serve`: starts the service, prints the banner, and stops the service on a signal.

import { access, constants } from "node:fs/promises";
import { TidegateError } from "tidegate";
import { type Logger, systemTimers } from "tidegate-control/base";
import { formatProblem } from "tidegate-schema";
import { readVersion } from "../../base/version.ts";
import { type Configuration, type LoadedConfiguration, SETTINGS } from "../../configuration.ts";
import { ListenError } from "../../net/listen-error.ts";
import { findUnread, ownFolderOf, withDataPaths } from "../../node/data-settings.ts";
import type { FrontendList, Service } from "../../service.ts";
import { createLogger } from "../../telemetry/logger.ts";
import { type Context, EXIT } from "../context.ts";
import { failWithProblems, reportWarnings } from "../report-problems.ts";
import { stopSignal } from "../stop-signal.ts";
import { boundHeap } from "./bound-heap.ts";
import { followFile } from "./follow-file.ts";
import { loadFirst } from "./load-aside.ts";

type Accepted = Extract<LoadedConfiguration, { configuration: Configuration }>;

export interface ServeOptions {
  readonly config?: string;
  readonly banner?: true;
  /** Only for messages, because the caller has already turned it into variables. */
  readonly port?: number | string;
}

/** The changes of `tidegate ratelimit` and `tidegate dashboard`. */
interface Variant {
  readonly translated?: object;
  readonly warnings?: readonly string[];
  readonly frontends: FrontendList;
}

/** Variables that only envoyproxy/ratelimit has. */
const OF_RATELIMIT =
  /^(RUNTIME_(ROOT|SUBDIRECTORY)$|REDIS_SOCKET_TYPE$|CONFIG_GRPC_XDS_|GRPC_SERVER_USE_TLS$)/;

/**
 * Runs the service until a signal. The log is JSON on standard error. A terminal gets the banner, and problems as
 * plain text. Returns 0, 1 if the service cannot start, or 2 if the configuration is wrong.
 */
export async function serve(
  { config: file, banner, port }: ServeOptions,
  context: Context,
  variant?: Variant,
): Promise<number> {
  const { environment, directory, stdout, stderr } = context;
  const log = stderr.isTTY === true ? undefined : logEverything();
  boundHeap(`${process.execArgv} ${environment.NODE_OPTIONS}`);
  let follower: ReturnType<typeof followFile> | undefined;
  const stopped = stopSignal(() => follower?.reload());
  const options = { file, environment, directory, translated: variant?.translated };
  const [first, { startWithFrontends }] = await Promise.all([
    loadFirst(options),
    import("../../service.ts"),
  ]);
  const warnings = [...(variant?.warnings ?? findIgnored(context)), ...first.warnings];
  const loaded = { ...first, warnings };
  for (const warning of loaded.warnings) log?.warn({ warning }, "check the configuration");
  if ("problems" in loaded) {
    if (log === undefined) failWithProblems(loaded, context);
    for (const problem of loaded.problems)
      log?.error({ problem: formatProblem(problem) }, "the configuration is invalid");
    return EXIT.unusable;
  }
  const source = { ...options, file: loaded.file };
  const configuration = withDataPaths(loaded.configuration, source);
  const unread = await findUnread(configuration, source);
  for (const warning of unread) log?.warn({ warning }, "check the files");
  if (log === undefined) reportWarnings([...loaded.warnings, ...unread], stderr);
  let service: Service;
  try {
    const servesExamples = !loaded.file && !variant && !configuration.applications;
    service = await startWithFrontends(configuration, variant?.frontends, { servesExamples });
  } catch (error) {
    const reason = describeStartError(error, port !== undefined);
    if (log === undefined) stderr.write(`tidegate: ${reason}\n`);
    else log.error({ reason }, "cannot start");
    return EXIT.failed;
  }
  follower = followFile({ ...source, versions: loaded.versions }, systemTimers, service.reload);
  if (banner || (stdout.isTTY === true && !variant?.translated))
    await showBanner(service, { ...loaded, configuration }, context, port !== undefined);
  await stopped;
  follower.stop();
  if (stdout.isTTY === true) {
    stdout.write("\n  Stopping: waiting for calls in flight. Press Ctrl-C again to stop now.\n");
  }
  await service.drain();
  return EXIT.ok;
}

function findIgnored({ environment }: Context): string[] {
  const names = Object.keys(environment).filter((name) => OF_RATELIMIT.test(name));
  const remedy = "to use them, run `tidegate ratelimit`, or /bin/ratelimit in the image";
  if (names.length === 0) return [];
  return [`the variables of envoyproxy/ratelimit, such as ${names[0]}, are ignored; ${remedy}`];
}

/** Returns a log that no level silences. It also takes the warnings and the last error of the process. */
function logEverything(): Logger {
  const log = createLogger("warn");
  process.removeAllListeners("warning");
  process.on("warning", ({ name, message }) => log.warn({ name }, message));
  process.on("uncaughtException", (err) => {
    log.error({ err }, "stopped by an internal error");
    process.exit(EXIT.failed);
  });
  return log;
}

async function showBanner(
  service: Service,
  loaded: Accepted,
  context: Context,
  hasPortOption: boolean,
): Promise<void> {
  const { writeBanner } = await import("./banner.ts");
  const banner = writeBanner({
    version: readVersion(),
    addresses: service.addresses,
    configuration: loaded.configuration,
    file: loaded.file,
    hasPortOption,
    // Waits for a second at most. If the store does not answer, the banner says so.
    storeAnswers: await service.storeAnswers(),
    isUnwritable: await access(`${ownFolderOf(loaded.configuration)}/.`, constants.W_OK).then(
      () => false,
      () => true,
    ),
  });
  context.stdout.write(banner);
}

/** Describes why the service did not start, and how to fix it. */
function describeStartError(error: unknown, hasPortOption: boolean): string {
  if (!(error instanceof TidegateError)) throw error;
  if (!(error instanceof ListenError)) return error.message;
  return error.describe((setting) => {
    // The option overrides both the variable and the file.
    if (hasPortOption && /^ports\.(http|grpc|admin)$/.test(setting)) return "--port";
    const variable = SETTINGS.find(({ name }) => name === setting)?.variable;
    return variable ? `${variable} or ${setting}` : setting;
  });
}
