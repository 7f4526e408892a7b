// The settings of the store, which is memory or a Redis, and of the coordination: the way in which nodes share a count.

import type { CoordinationName, PolicyOptions } from "tidegate";
import {
  COORDINATIONS,
  DEFAULT_KEY_PREFIX,
  dependsOnNodes,
  didYouMean,
  invalid,
  needsStore,
  parseRedisUrl,
  show,
  validateKeyPrefix,
} from "tidegate/internal/options";
import {
  checked,
  checkedText,
  optional,
  type SectionOf,
  section,
  size,
  whole,
  word,
} from "tidegate-schema";
import { fileName } from "../../config/file-name.ts";
import type { Feature, Loading } from "../../config/loading.ts";
import { checkPemFiles, pemFile, readPemFiles } from "../../config/pem-files.ts";
import { host } from "../../net/listen-settings.ts";
import { checkPasswordFile, readPassword } from "./password-file.ts";

const STORES =
  "memory, redis://host:6379, rediss://user:password@host:6379/0 (TLS), unix:///run/redis.sock, " +
  "redis+cluster://host:7000,host:7000 or redis+sentinel://host:26379,host:26379/master-name";
const SHARED_STORE = "such as store: redis://127.0.0.1:6379";

function validateStore(field: string, value: unknown): string {
  if (value === "memory") return value;

  if (typeof value !== "string" || !value.includes(":")) {
    const remedy = didYouMean(value, ["memory"]);
    throw invalid({ path: [field], expected: STORES, got: show(value), remedy });
  }

  const database = /^\s*(?<kind>postgres|sqlite)/i.exec(value)?.groups?.kind?.toLowerCase();
  if (database !== undefined) {
    const wrong = `cannot be a database: only the library has that store, in "tidegate/${database}"`;
    const remedy = "use Redis, or use memory, which the service can save to disk";
    throw invalid({ path: [field], wrong, remedy });
  }

  // This throws if the URL is invalid.
  parseRedisUrl(value);
  return value.trim();
}

const tlsEntries = {
  ca: pemFile("the PEM file of the authority of a `rediss://` store"),
  cert: pemFile("the PEM file of this node's certificate for Redis"),
  key: pemFile("the PEM file of its key"),
  name: optional(host, {
    description: "the name in the certificates of Redis",
    otherwise: "the host of each address",
  }),
};

const redisEntries = {
  prefix: optional(checkedText(validateKeyPrefix), {
    default: DEFAULT_KEY_PREFIX,
    description: "[the prefix of all keys in Redis](redis.md#urls-tls-cluster-and-sentinel)",
  }),
  replicas: optional(whole(1, 16), {
    description: "number of replicas that must confirm each write, 1 to 16",
  }),
  passwordFile: optional(fileName("the path of a file", { asWritten: false }), {
    description:
      "a file with [a password that changes](reference/stores.md#a-password-that-changes), read for each connection",
  }),
  tls: optional(section(tlsEntries, "{ ca: ca.pem }")),
};

const schema = {
  store: optional(checked(validateStore, { type: "string", pattern: "^memory$|:" }), {
    default: "memory",
    description:
      "where the counts are stored: [`memory` or a Redis](redis.md#urls-tls-cluster-and-sentinel)",
  }),
  redis: optional(section(redisEntries, "{ prefix: shop }"), { default: {} }),
  coordination: optional(word(COORDINATIONS), {
    description:
      "how nodes share a count: [`local`, `central`, `hybrid` or `gossip`](coordination.md)",
    otherwise: "by store",
  }),
  expectedNodes: optional(whole(1, 10_000), {
    description:
      "number of nodes for `onStoreFailure: share`, 1 to 10,000, [until Redis has reported it](failures.md); " +
      "rejected if the store is memory",
    otherwise: "`1`",
  }),
  maxMemory: optional(size(2 ** 20, 2 ** 29, "from 1MiB to 512MiB, such as 256MiB"), {
    description:
      "[maximum size of the counts in memory](coordination.md#local), `1MiB` to `512MiB`",
    otherwise: "`128MiB`, or less in a small heap",
  }),
};

/**
 * After the load, `redis.tls` has the contents of its files in place of their paths. The connection to Redis reads them
 * only once. So a renewed certificate must look like a changed setting, for which a reload asks for a restart.
 */
export type StoreSettings = SectionOf<typeof schema>;
type WithPolicies = StoreSettings & { readonly policies: Readonly<Record<string, PolicyOptions>> };

/** Returns the coordination of a policy, or that of policies that set none. */
export function coordinationOf(settings: StoreSettings, policy?: PolicyOptions): CoordinationName {
  const byDefault = settings.coordination ?? (settings.store === "memory" ? "local" : "central");
  return policy?.coordination ?? byDefault;
}

/** Returns the coordination of each policy. Those of xDS come later, and set none. */
export function coordinationsOf(settings: WithPolicies, loading: Loading): CoordinationName[] {
  const all = Object.values(settings.policies).map((policy) => coordinationOf(settings, policy));
  return loading.isSet("envoy.xds") ? [...all, coordinationOf(settings)] : all;
}

export const storeFeature = {
  schema,

  complete({ store, redis }, loading) {
    if (store === "memory") {
      loading.dropVariables("expectedNodes", "the store is in memory");

      // A value from the variable is removed. If the file has the setting, it stays, and check() rejects it.
      const isInFile = loading.isSet("expectedNodes");
      return isInFile ? {} : { expectedNodes: undefined };
    }

    const pemFiles = redis.tls ? checkPemFiles("redis.tls", redis.tls, loading) : undefined;
    const passwordPath = redis.passwordFile
      ? checkPasswordFile(redis.passwordFile, loading)
      : undefined;
    if (loading.problems.length > 0) return {};

    const completed = { ...redis };
    if (pemFiles) completed.tls = readPemFiles(pemFiles);
    if (passwordPath) completed.passwordFile = passwordPath;
    return { redis: completed };
  },

  check(settings, loading) {
    if (loading.isWrong("store")) return;
    if (settings.store === "memory") checkMemory(settings, loading);
    else checkRedis(settings, loading);
  },
} satisfies Feature<WithPolicies>;

/** Converts the section `redis` to the options of a connection. */
export function toRedisOptions({ passwordFile, ...options }: StoreSettings["redis"]) {
  return { ...options, password: passwordFile ? () => readPassword(passwordFile) : undefined };
}

function checkMemory({ coordination, policies, expectedNodes }: WithPolicies, loading: Loading) {
  const variable = loading.variables.get("store");
  const inMemory = `with the store in memory${variable ? ` (from ${variable})` : ""}`;

  const rejectIfShared = (path: string[], name: CoordinationName | undefined) => {
    if (!needsStore(name)) return;
    const remedy = `${name} needs a store that nodes share, ${SHARED_STORE}`;
    loading.report(path, { expected: `local or gossip ${inMemory}`, got: show(name), remedy });
  };

  rejectIfShared(["coordination"], coordination);
  for (const [name, policy] of Object.entries(policies)) {
    rejectIfShared(["policies", name, "coordination"], policy.coordination);
  }

  if (expectedNodes !== undefined) {
    const remedy = `nodes share their limits in a store ${SHARED_STORE}`;
    loading.report("expectedNodes", {
      expected: `left out ${inMemory}`,
      got: show(expectedNodes),
      remedy,
    });
  }

  // Only a warning, so that a file can be tried with TIDEGATE_STORE=memory.
  const [unused] = loading.listSetNames("redis");
  if (unused) {
    loading.warnings.push(
      `${unused} has no effect with the store in memory; set store to the URL of a Redis`,
    );
  }
}

function checkRedis(settings: WithPolicies, loading: Loading): void {
  const coordinations = coordinationsOf(settings, loading);
  if (coordinations.length > 0 && !loading.isWrong("policies", "coordination")) {
    rejectUnusedRedis(settings.store, coordinations, loading);
    warnAboutExpectedNodes(settings, loading);
  }
  checkConnection(settings, loading);
}

function rejectUnusedRedis(
  url: string,
  coordinations: readonly CoordinationName[],
  loading: Loading,
): void {
  if (coordinations.some(needsStore) || loading.isSet("applications")) return;

  loading.report("store", {
    expected: "memory if every policy has coordination local or gossip",
    got: show(url),
    remedy: "no policy would use it: set coordination to central or hybrid, or leave the store out",
  });
}

function warnAboutExpectedNodes(settings: WithPolicies, loading: Loading): void {
  // The Helm chart always sets the variable. Envoy's quotas and policies may need the number too.
  const isInFile = loading.isSet("expectedNodes") && !loading.variables.has("expectedNodes");
  if (!isInFile || loading.isSet("envoy")) return;

  const isUsed = Object.values(settings.policies).some((policy) =>
    dependsOnNodes(policy, coordinationOf(settings, policy)),
  );
  if (isUsed) return;

  loading.warnings.push(
    "expectedNodes has no effect, because no policy has onStoreFailure: share or coordination: hybrid; leave it out",
  );
}

/** Checks that the section `redis` fits the URL. */
function checkConnection({ store, redis }: StoreSettings, loading: Loading): void {
  const [tlsSetting] = loading.listSetNames("redis.tls");
  if (tlsSetting && !parseRedisUrl(store).tls) {
    loading.report(tlsSetting, { expected: "left out unless store starts with rediss://" });
  }
  if (redis.passwordFile && parseRedisUrl(store).password) {
    loading.report("redis.passwordFile", {
      expected: "left out if the URL in store has a password",
    });
  }

  loading.requireWith("redis.tls.cert", "redis.tls.key");
  loading.requireWith("redis.tls.key", "redis.tls.cert");
}

/**
 * Returns a sentence if a policy has a timeout for a store, and its coordination uses none. `onStoreFailure` has an
 * effect even then: clients follow it while the service is unavailable.
 */
export function describeUnusedOptions(
  options: PolicyOptions,
  coordination: CoordinationName,
): string | undefined {
  if (!options.timeout || needsStore(coordination)) return undefined;
  return `coordination "${coordination}" uses no store, and ignores timeout`;
}
