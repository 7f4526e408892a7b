// Reads the section `envoy` of a file.

import type { EnvoyConfiguration } from "../doors/envoy/envoy-configuration.ts";
import type { ReadPolicies } from "./read-policies.ts";
import type { Field, YamlFile } from "./yaml-file.ts";

const KEYS: string[] = [];

/** Reads the section, and reports its problems to the file. */
export function readEnvoy(
  file: YamlFile,
  section: Field,
  _policies: ReadPolicies,
): EnvoyConfiguration {
  file.readMap(section, KEYS, "{ files: ratelimit/config }");
  return {};
}
