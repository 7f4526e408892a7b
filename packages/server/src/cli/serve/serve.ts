// `tidegate serve`: starts the service, prints the banner, and stops the service on a signal.

import { access, constants } from "node:fs/promises";
import { systemTimers } from "tidegate-control/base";
import { openLocalToken } from "../../access/local-token.ts";
import { readVersion } from "../../base/version.ts";
import { ownFolderOf, withDataPaths } from "../../node/data-settings.ts";
import type { FrontendList, Service } from "../../service.ts";
import { type Context, EXIT } from "../context.ts";
import { stopSignal } from "../stop-signal.ts";
import type { BannerFacts } from "./banner.ts";
import { boundHeap } from "./bound-heap.ts";
import { followFile } from "./follow-file.ts";
import { loadAtStart } from "./load-aside.ts";
import { describeStartError, openStartReporter } from "./start-reporter.ts";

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
  readonly takesNoChecks?: boolean;
  readonly warnings?: readonly string[];
  readonly frontends: FrontendList;
}

/** Variables that only envoyproxy/ratelimit has. */
const RATELIMIT_VARIABLE =
  /^(RUNTIME_(ROOT|SUBDIRECTORY)$|REDIS_SOCKET_TYPE$|CONFIG_GRPC_XDS_|GRPC_SERVER_USE_TLS$)/;

const STOPPING = "\n  Stopping: waiting for calls in flight. Press Ctrl-C again to stop now.\n";

/**
 * Runs the service until a signal. The log is JSON on standard error. A terminal gets the banner, and problems as
 * plain text. Returns 0, 1 if it cannot start or cannot save its last counts, or 2 if the configuration is wrong.
 */
export async function serve(
  { config: file, banner, port }: ServeOptions,
  context: Context,
  variant?: Variant,
): Promise<number> {
  const { environment, directory, stdout } = context;
  const hasPortOption = port !== undefined;
  const reporter = openStartReporter(context);

  // V8 would keep much garbage. Its heap is bounded, unless the user has set its size in the options of Node.
  const nodeOptions = `${process.execArgv} ${environment.NODE_OPTIONS}`;
  const heapBounds = boundHeap(nodeOptions);

  // Signals are caught from the very start. Until the service runs, there is nothing to reload.
  let reload = () => {};
  const stopped = stopSignal(() => reload());

  // The code of the service loads while the configuration is read.
  const { translated, takesNoChecks } = variant ?? {};
  const loadOptions = { file, environment, directory, translated, takesNoChecks };
  const [loaded, { startWithFrontends }] = await Promise.all([
    loadAtStart(loadOptions),
    import("../../service.ts"),
  ]);
  const warnings = [
    ...(variant?.warnings ?? warnOfRatelimitVariables(context)),
    ...loaded.warnings,
  ];
  if ("problems" in loaded) {
    reporter.invalidConfiguration({ ...loaded, warnings });
    return EXIT.unusable;
  }

  const foundFile = { ...loadOptions, file: loaded.file };
  const configuration = withDataPaths(loaded.configuration, foundFile);
  reporter.warnings(warnings);

  let service: Service;
  try {
    // Only a plain `tidegate serve` with no other source of policies has the example policies.
    const servesExamples = !loaded.file && !variant && !configuration.applications;
    service = await startWithFrontends(configuration, variant?.frontends, {
      servesExamples,
      openAdminToken: (logger) => openLocalToken(environment, logger),
    });
  } catch (error) {
    reporter.cannotStart(describeStartError(error, hasPortOption));
    return EXIT.failed;
  }

  heapBounds.apply();

  const follower = followFile(
    { ...foundFile, versions: loaded.versions },
    systemTimers,
    service.reload,
    service.heldBytes,
  );
  reload = follower.reload;

  const replacesRatelimit = Boolean(translated);
  if (banner || (stdout.isTTY && !replacesRatelimit)) {
    stdout.write(await createBanner(service, { configuration, file: loaded.file, hasPortOption }));
  }

  await stopped;
  follower.stop();
  if (stdout.isTTY) stdout.write(STOPPING);
  await service.drain();
  return service.hasLostCounts ? EXIT.failed : EXIT.ok;
}

function warnOfRatelimitVariables({ environment }: Context): string[] {
  const names = Object.keys(environment).filter((name) => RATELIMIT_VARIABLE.test(name));
  const remedy = "to use them, run `tidegate ratelimit`, or /bin/ratelimit in the image";
  if (names.length === 0) return [];
  return [`the variables of envoyproxy/ratelimit, such as ${names[0]}, are ignored; ${remedy}`];
}

async function createBanner(
  service: Service,
  facts: Pick<BannerFacts, "configuration" | "file" | "hasPortOption">,
): Promise<string> {
  const { writeBanner } = await import("./banner.ts");
  return writeBanner({
    ...facts,
    version: readVersion(),
    addresses: service.addresses,
    adminToken: service.adminToken,
    // Waits for a second at most. If the store does not answer, the banner says so.
    storeAnswers: await service.storeAnswers(),
    isUnwritable: !(await isWritableFolder(ownFolderOf(facts.configuration))),
  });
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
