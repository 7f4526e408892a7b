// Provides the raw data of a configuration: the parsed YAML of the file, or the defaults of a service without one.

import { concurrency, fixedWindow, type PolicyOptions, tokenBucket } from "tidegate";
import { YamlFile } from "tidegate-schema/yaml";
import { merge } from "../base/merge.ts";
import type { FoundFile, LoadOptions } from "./find-file.ts";
import type { Sources } from "./loading.ts";
import { MAX_FILE_BYTES } from "./read-file.ts";

/** The policies of a service without a file. tidegate.example.yaml explains them; a test compares the two. */
export const EXAMPLE_POLICIES: Readonly<Record<string, PolicyOptions>> = {
  api: {
    limits: [
      tokenBucket({ capacity: 100, refill: "10/s", name: "burst" }),
      fixedWindow({ limit: 1_000, window: "1m", name: "minute" }),
    ],
  },
  login: { limits: [tokenBucket({ capacity: 5, refill: "5/1m" })] },
  jobs: { limits: [concurrency({ limit: 3, ttl: "30s" })] },
};

/** A file that cannot be read or parsed has its problems already, and yields no data. */
export function readData(found: FoundFile, options: LoadOptions): Pick<Sources, "data" | "file"> {
  if (found.state === "absent") return { data: dataWithoutFile(options) };
  if (found.state === "unreadable") return { data: undefined };

  const file = parseFile(found.name, found.bytes);
  return { file, data: file.data ? merge(file.data, options.translated) : file.data };
}

function parseFile(name: string, bytes: Buffer): YamlFile {
  return new YamlFile(name, bytes, {
    requiredContent: "`policies`, as in docs/configuration.md",
    maxBytes: MAX_FILE_BYTES,
    // A file without aliases has at most one value for every two bytes.
    maxValues: Math.max(1_000_000, Math.ceil(bytes.length / 2)),
    isLenient: isInEnvoyDomain,
  });
}

/** The entries of `envoy.domains` are in Envoy's own format, so our stricter rules for YAML do not apply there. */
function isInEnvoyDomain(path: readonly unknown[]): boolean {
  return path.length > 2 && path[0] === "envoy" && path[1] === "domains";
}

/** Returns the settings of `tidegate ratelimit`, or else the examples. Applications bring their own policies. */
function dataWithoutFile({ translated, environment }: LoadOptions): object {
  const showsApplications = environment.TIDEGATE_APPLICATIONS?.trim() === "true";
  return translated ?? { policies: showsApplications ? {} : EXAMPLE_POLICIES };
}
