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

type Rejected = Exclude<LoadedConfiguration, { configuration: Configuration }>;
type Accepted = Extract<LoadedConfiguration, { configuration: Configuration }>;

export interface ServeOptions {
  readonly config?: string;
  readonly banner?: true;
  /** Only for messages, because the caller has already turned it into variables. */
  readonly port?: number | string;
}

/** How `tidegate ratelimit` or `tidegate dashboard` differs from `tidegate serve`. */
interface Variant {
  /** Settings from the variables of envoyproxy/ratelimit. */
  readonly translated?: object;
  readonly warnings?: readonly string[];
  readonly frontends: FrontendList;
}

/** Variables that only envoyproxy/ratelimit has. */
const RATELIMIT_VARIABLE =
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
  const hasPortOption = port !== undefined;
  const reporter = stderr.isTTY ? reportToTerminal(context) : reportToLog(takeOverProcessLog());
  boundHeap(`${process.execArgv} ${environment.NODE_OPTIONS}`);

  // Signals are caught from the very start. Until the service runs, there is nothing to reload.
  let reload = () => {};
  const stopped = stopSignal(() => reload());

  const options = { file, environment, directory, translated: variant?.translated };
  const [first, { startWithFrontends }] = await Promise.all([
    loadFirst(options),
    import("../../service.ts"),
  ]);
  const warnings = [...(variant?.warnings ?? warnOfRatelimitVariables(context)), ...first.warnings];
  const loaded = { ...first, warnings };
  if ("problems" in loaded) {
    reporter.invalidConfiguration(loaded);
    return EXIT.unusable;
  }

  const source = { ...options, file: loaded.file };
  const configuration = withDataPaths(loaded.configuration, source);
  reporter.warnings(warnings, await findUnread(configuration, source));

  let service: Service;
  try {
    const servesExamples = !loaded.file && !variant && !configuration.applications;
    service = await startWithFrontends(configuration, variant?.frontends, { servesExamples });
  } catch (error) {
    reporter.cannotStart(describeStartError(error, hasPortOption));
    return EXIT.failed;
  }

  const follower = followFile(
    { ...source, versions: loaded.versions },
    systemTimers,
    service.reload,
  );
  reload = follower.reload;
  if (banner || (stdout.isTTY && !variant?.translated)) {
    await showBanner(service, { ...loaded, configuration }, context, hasPortOption);
  }

  await stopped;
  follower.stop();
  if (stdout.isTTY) {
    stdout.write("\n  Stopping: waiting for calls in flight. Press Ctrl-C again to stop now.\n");
  }
  await service.drain();
  return EXIT.ok;
}

/** Reports the findings of the start, as plain text or in the JSON log. */
interface StartReporter {
  invalidConfiguration(loaded: Rejected): void;
  warnings(aboutConfiguration: readonly string[], aboutFiles: readonly string[]): void;
  cannotStart(reason: string): void;
}

function reportToTerminal(context: Context): StartReporter {
  const { stderr } = context;
  return {
    invalidConfiguration: (loaded) => failWithProblems(loaded, context),
    warnings: (aboutConfiguration, aboutFiles) =>
      reportWarnings([...aboutConfiguration, ...aboutFiles], stderr),
    cannotStart: (reason) => stderr.write(`tidegate: ${reason}\n`),
  };
}

function reportToLog(log: Logger): StartReporter {
  function warnings(aboutConfiguration: readonly string[], aboutFiles: readonly string[]): void {
    for (const warning of aboutConfiguration) log.warn({ warning }, "check the configuration");
    for (const warning of aboutFiles) log.warn({ warning }, "check the files");
  }

  return {
    invalidConfiguration(loaded) {
      warnings(loaded.warnings, []);
      for (const problem of loaded.problems) {
        log.error({ problem: formatProblem(problem) }, "the configuration is invalid");
      }
    },
    warnings,
    cannotStart: (reason) => log.error({ reason }, "cannot start"),
  };
}

function warnOfRatelimitVariables({ environment }: Context): string[] {
  const names = Object.keys(environment).filter((name) => RATELIMIT_VARIABLE.test(name));
  const remedy = "to use them, run `tidegate ratelimit`, or /bin/ratelimit in the image";
  if (names.length === 0) return [];
  return [`the variables of envoyproxy/ratelimit, such as ${names[0]}, are ignored; ${remedy}`];
}

/** Returns a log that no level silences. It also takes the warnings and the last error of the process. */
function takeOverProcessLog(): Logger {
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
    isUnwritable: !(await isWritableFolder(ownFolderOf(loaded.configuration))),
  });
  context.stdout.write(banner);
}

async function isWritableFolder(folder: string | undefined): Promise<boolean> {
  try {
    // The dot makes the check fail for a file.
    await access(`${folder}/.`, constants.W_OK);
    return true;
  } catch {
    return false;
  }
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
