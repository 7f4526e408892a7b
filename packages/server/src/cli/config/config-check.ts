// `tidegate config check FILE`: prints all problems of a file, or a summary of the service it configures.

import type { AnyStore } from "tidegate/internal";
import { reasonOf } from "tidegate/internal/options";
import { unwrapStore } from "tidegate/internal/service";
import { systemTimers, within } from "tidegate-control/base";
import type { Configuration } from "../../configuration.ts";
import { checkDistance } from "../../node/store/store-distance.ts";
import { toRedisOptions } from "../../node/store/store-settings.ts";
import { CommandError, type Context, EXIT } from "../context.ts";
import { failWithProblems, reportWarnings } from "../report-problems.ts";
import { loadForCommand } from "../serve/load-aside.ts";
import {
  describeAccess,
  describePeers,
  describePoliciesAndFrontends,
  describeStore,
} from "../summary.ts";
import { type TableRow, writeTable } from "../table.ts";

const PING_TIMEOUT_MS = 10_000;

/** Checks the file together with the environment variables, as `serve` does. */
export async function checkConfig(
  file: string,
  { ping }: { readonly ping?: true },
  context: Context,
): Promise<number> {
  const { environment, directory, stdout } = context;
  const loaded = await loadForCommand({ file, environment, directory });
  if ("problems" in loaded) failWithProblems(loaded, context);
  reportWarnings(loaded.warnings, context.stderr);

  const { configuration, variables } = loaded;
  const distanceWarning = ping && (await pingRedis(configuration));
  if (distanceWarning) reportWarnings([distanceWarning], context.stderr);

  stdout.write(`${file} is valid. \`tidegate serve --config ${file}\` would serve:\n\n`);
  stdout.write(writeTable(summarize(configuration, variables)));
  return EXIT.ok;
}

function summarize(configuration: Configuration, variables: readonly string[]): TableRow[] {
  const { host, ports, socket } = configuration;
  return [
    [
      "Listens",
      [`${host}, ports ${ports.http} (HTTP), ${ports.grpc} (gRPC), ${ports.admin} (admin)`],
    ],
    ["Socket", socket ? [socket] : []],
    ["Store", [describeStore(configuration)]],
    ...describeAccess(configuration),
    ...describePeers(configuration),
    ...describePoliciesAndFrontends(configuration),
    ["Set by", variables.length > 0 ? [variables.join(", ")] : []],
  ];
}

/**
 * Throws if Redis does not answer, and returns a warning if it is too far away. Opens no limiter, because the running
 * nodes would count it as one of them.
 */
async function pingRedis(configuration: Configuration): Promise<string | undefined> {
  if (configuration.store === "memory") {
    throw new CommandError(
      "--ping needs a Redis, but the store is in memory",
      "Set store or TIDEGATE_STORE to its URL. With Helm, check that the key url of counts.redisSecret is not empty.",
    );
  }

  const remote = await createRedisClient(configuration);

  // The connection is open from attach to detach. Their argument is the telemetry, which a ping does not have.
  remote.attach(undefined);
  try {
    // There is no promise if the connection is open already.
    const connected = Promise.resolve(remote.connecting());
    const isConnected = await within(PING_TIMEOUT_MS, systemTimers, connected);
    if (!isConnected) throw new Error(`no answer within ${PING_TIMEOUT_MS} ms`);

    return await checkDistance(configuration, remote, systemTimers);
  } catch (error) {
    throw new CommandError(
      `the store ${describeStore(configuration)} is unavailable: ${reasonOf(error)}`,
      "Correct its settings. If Redis is down, leave out --ping; with Helm, set upgradeCheck.redis=false.",
    );
  } finally {
    await remote.detach(undefined);
  }
}

/** Returns the layer of a Redis store that talks to the server. It is not connected yet. */
async function createRedisClient({ redis, store: url }: Configuration) {
  const { redisStore } = await import("tidegate/redis");
  const store = unwrapStore(redisStore({ ...toRedisOptions(redis), url }));
  return (store as Extract<AnyStore, { isShared: true }>).remote;
}
