// Tidegate reads the files of envoyproxy/ratelimit that the section `envoy` of tidegate.yaml names. Each mistake in
// such a file, or in that section, must cause exactly one problem, which says what is wrong.

import assert from "node:assert/strict";
import { formatProblem } from "tidegate-schema";
import { test } from "vitest";
import { loadConfiguration } from "../../../../src/configuration.ts";
import { writeFiles } from "../support.ts";

/** Each of these functions returns the files of a service, with the given YAML in the place that it names. */
const inFile = (text: string) => ({ "tidegate.yaml": "envoy: { files: a.yaml }", "a.yaml": text });
const inRules = (rules: string) => inFile(`{ domain: edge, descriptors: [${rules}] }`);
const inLimit = (limit: string) =>
  inFile(`{ domain: edge, descriptors: [{ key: a, rate_limit: { ${limit} } }] }`);
const inSection = (section: string) => ({
  "a.yaml": "domain: edge",
  "tidegate.yaml": `
policies:
  api: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] }
  jobs: { limits: [{ algorithm: concurrency, limit: 1, ttl: 1s }] }
envoy: { ${section} }`,
});
const inRule = (rule: string) =>
  inSection(`domains: { edge: { descriptors: [{ key: a, ${rule} }] } }`);

const MISTAKES: [files: Record<string, string>, expected: string][] = [
  // The structure of a file.
  [inFile(""), "a.yaml:1:1: the file is empty: write at least `domain`"],
  [inFile("descriptors: []"), "domain is missing"],
  [inRules("{ value: a }"), "descriptors[0].key is missing: write a name"],
  [inRules("{ key: a }, { key: a }"), "has the same key and value as an earlier rule"],
  [inRules("{ key: a, ratelimit: {} }"), 'did you mean "rate_limit"'],
  [inRules("{ key: a, share_threshold: true }"), 'needs a value with "*"'],
  [inRules("&a { key: a, descriptors: [*a] }"), "at most 72 levels"],
  [inFile("{ kind: ConfigMap, data: { a: b } }"), "no entry of its ConfigMap has a domain"],
  [inFile('{ kind: ConfigMap, data: { b.yaml: "domain: []" } }'), "a.yaml#b.yaml:1:9: domain must"],

  // The xDS server.
  [
    inSection("xds: { url: 'gateway:18001', nodeId: a }"),
    "url must be a scheme, a host and a port",
  ],
  [inSection("xds: { url: 'http://a:1' }"), "nodeId is missing"],
  [inSection("xds: { url: 'http://a:1', nodeId: a, serverName: b }"), "needs a url with https://"],
  [inSection("xds: { url: 'https://a:1', nodeId: a, ca: a.yaml }"), "a CA certificate"],

  // A limit.
  [inLimit("unit: hours"), "rate_limit.unit must be"],
  [inLimit("unit: day, unlimited: true"), "either a unit"],
  [inLimit("unit: day, requests_per_unit: -1"), "requests_per_unit must be"],
  [inLimit("unit: year, unit_multiplier: 101"), "unit_multiplier must be"],
  [inLimit("unit: day, name: a, replaces: [{ name: a }]"), "the name of another limit"],

  // The section and its rules.
  [inSection("files: b.yaml"), 'tidegate.yaml:5:17: "b.yaml" cannot be read'],
  [inSection("files: a.yaml, domains: { edge: {} }"), "keep one of them"],
  [inSection("files: a.yaml, fileDefaults: { timeout: 1h }"), "envoy.fileDefaults.timeout must be"],
  [inSection("fileDefaults: { shadow: true }"), "needs envoy.files"],
  [inSection("domains: { edge: { shareCounts: true } }"), "shareCounts needs overridePolicy"],
  [inRule("policy: apo"), 'got "apo"; did you mean api'],
  [inRule("policy: jobs"), "without concurrency"],
  [inRule("policy: api, replaces: api"), "the policy of its own rule"],
  [inRule("value: b, shared: true"), "shared has no effect"],
];

for (const [files, expected] of MISTAKES) {
  test(`rejects with: ${expected}`, async () => {
    const loaded = await loadConfiguration({
      directory: writeFiles(files),
      environment: {},
    });
    const problems = "problems" in loaded ? loaded.problems.map(formatProblem) : [];
    assert.ok(problems.length === 1 && problems[0]!.includes(expected), problems.join("\n"));
  });
}
