// `tidegate config import PATH…`: prints files of envoyproxy/ratelimit as a tidegate.yaml with the same meaning.

import { resolve } from "node:path";
import { defineWithOverrides } from "tidegate-control";
import { Document, isScalar, visit } from "yaml";
import { readRatelimitFiles } from "../../frontends/envoy/ratelimit/ratelimit-files.ts";
import { type Context, EXIT } from "../context.ts";
import { reportProblems, reportWarnings } from "../report-problems.ts";

/** Returns 0, or 2 if the files have problems. */
export function importConfig(paths: readonly string[], context: Context): number {
  const { policies, domains, problems, warnings } = readRatelimitFiles(paths, (name) =>
    resolve(context.directory, name),
  );
  if (problems.length > 0) {
    reportProblems({ problems, warnings }, context);
    return EXIT.unusable;
  }
  reportWarnings(warnings, context.stderr);
  const document = new Document({
    policies: new Map(
      Array.from(policies, ([name, policy]) => [name, defineWithOverrides(policy)]),
    ),
    envoy: { domains },
  });
  document.commentBefore =
    " Imported from envoyproxy/ratelimit. Several nodes need a shared store, such as store: redis://127.0.0.1:6379\n" +
    " A policy DOMAIN-overrides counts the limits that Envoy sends. Its own limit is not used.";
  visit(document, {
    Map(_, map) {
      map.flow = map.items.every(({ value }) => isScalar(value));
    },
  });
  context.stdout.write(document.toString({ lineWidth: 120 }));
  return EXIT.ok;
}
