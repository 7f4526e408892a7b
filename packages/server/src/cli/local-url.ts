import { readSettings } from "../configuration.ts";
import type { Context } from "./context.ts";
import { authority } from "./serve/banner.ts";

/** To check thousands of rules could take longer than a probe may. */
const WITHOUT_RULES = { policies: {}, envoy: {} };

/** Returns the URL at which `tidegate serve` would listen, with the same file and variables. */
export function findLocalUrl(
  { environment, directory }: Context,
  use: "http" | "admin" | "probe",
): string {
  // Other settings may be wrong: the file may have changed since the service started.
  const { host, ports, reusePort, tls } = readSettings({ environment, directory }, WITHOUT_RULES)
    .load.settings;
  // On a shared port, another service might answer a probe.
  const port = use === "admin" || (use === "probe" && reusePort) ? ports.admin : ports.http;
  // "::" includes IPv4. A container may have neither the address ::1 nor the name localhost.
  const address = { host: host === "::" ? "127.0.0.1" : host, port };
  return `${tls.cert ? "https" : "http"}://${authority(address)}`;
}
