// Starts an Envoy with the quota filter and the cluster of docs/envoy-quota.md.

import { codeBlocks } from "tidegate-test-support/code-blocks";
import { parse } from "yaml";
import { type EnvoyProcess, startEnvoy } from "./envoy-process.ts";

/**
 * @param grpcPorts Envoy connects to the first that is healthy.
 * @param options.entries more entries for the id of the bucket.
 */
export function startQuotaEnvoy(
  grpcPorts: readonly number[],
  { entries, token }: { readonly entries?: object; readonly token?: string } = {},
): Promise<EnvoyProcess> {
  const envoyYaml = codeBlocks("docs/envoy-quota.md")[1]!.code;
  const { listeners, clusters } = parse(envoyYaml).static_resources;
  const { http_filters, route_config } = listeners[0].filter_chains[0].filters[0].typed_config;
  const { rlqs_server, bucket_matchers } = http_filters[0].typed_config;

  const bucketSettings = bucket_matchers.on_no_match.action.typed_config;
  Object.assign(bucketSettings.bucket_id_builder.bucket_id_builder, entries);
  if (token) rlqs_server.initial_metadata = [{ key: "authorization", value: `Bearer ${token}` }];
  clusters[0].load_assignment.endpoints = grpcPorts.map((port_value, priority) => ({
    priority,
    lb_endpoints: [
      { endpoint: { address: { socket_address: { address: "127.0.0.1", port_value } } } },
    ],
  }));

  const { routes } = route_config.virtual_hosts[0];
  return startEnvoy({ grpcPorts, cluster: clusters[0], filters: [http_filters[0]], routes });
}

/** Returns the sum of the series of a service that begin with `name`. */
export async function sumOfMetric(
  { adminPort }: { readonly adminPort: number },
  name: string,
): Promise<number> {
  const lines = (await (await fetch(`http://127.0.0.1:${adminPort}/metrics`)).text()).split("\n");
  return lines
    .filter((line) => line.startsWith(name))
    .reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}
