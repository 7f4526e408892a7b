import { readSettings } from "../configuration.ts";
import type { Context } from "./context.ts";
import { reportWarnings } from "./report-problems.ts";
import { authority } from "./serve/banner.ts";

/** To check thousands of rules could take longer than a probe may. */
const WITHOUT_RULES = { policies: {}, envoy: {} };

/** Returns the URL at which `tidegate serve` would listen, with the same file and variables. */
export function findLocalUrl(
  { environment, directory, stderr }: Context,
  use: "http" | "admin" | "probe",
): string {
  // Other settings may be wrong: the file may have changed since the service started.
  const { found, loading } = readSettings({ environment, directory }, WITHOUT_RULES);
  const { host, ports, reusePort, tls } = loading.settings;
  // On a shared port, another service might answer a probe.
  const name = use === "admin" || (use === "probe" && reusePort) ? "admin" : "http";
  // "::" includes IPv4. A container may have neither the address ::1 nor the name localhost.
  const address = { host: host === "::" ? "127.0.0.1" : host, port: ports[name] };
  const url = `${tls.cert ? "https" : "http"}://${authority(address)}`;
  const isUnreadable =
    found.state === "unreadable" || (loading.sources.file && !loading.sources.file.data);
  const wrong = ["host", `ports.${name}`].find((setting) => loading.isWrong(setting));
  if (use !== "probe" && (wrong || isUnreadable)) {
    const problem = wrong
      ? `${loading.variables.get(wrong) ?? `${wrong} in ${found.name}`} is invalid`
      : `${found.name} cannot be read`;
    reportWarnings([`${problem}, so this command tries ${url}. Fix that, or pass --url.`], stderr);
  }
  return url;
}
