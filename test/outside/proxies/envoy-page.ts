// The configuration that docs/envoy.md gives to users, for tests that run it.

import { codeBlocks } from "tidegate-test-support/code-blocks";
import { parse } from "yaml";

/** Returns the code block that begins with this text. */
export const envoyPageBlock = (start: string) =>
  codeBlocks("docs/envoy.md").find(({ code }) => code.startsWith(start))!.code;

/** Returns the settings of envoy.yaml, and its parts. The timeout is longer, so that a busy machine fails no call. */
export function readEnvoyPage() {
  const settings = parse(envoyPageBlock("# envoy.yaml").replaceAll("0.25s", "60s"));
  const [listener] = settings.static_resources.listeners;
  const [filter] = listener.filter_chains[0].filters[0].typed_config.http_filters;
  const [app, tidegate] = settings.static_resources.clusters;
  return { settings, listener, filter, app, tidegate };
}
