// Joins the sections `access` and `tls` with the environment, and checks that they fit together.

import type { Configuration, TlsConfiguration } from "../configuration.ts";
import type { Environment } from "./environment.ts";
import type { Problem } from "./problem.ts";
import type { FileSettings } from "./read-file.ts";
import { readTls } from "./read-tls.ts";
import { from, SETTINGS, type Settings } from "./settings.ts";
import { addAdminToken } from "./token-variables.ts";

/** The first setting of each pair needs the second. */
const NEEDS = [
  ["ownTlsCert", "ownTlsKey"],
  ["ownTlsKey", "ownTlsCert"],
  ["ownTlsCa", "ownTlsCert"],
  ["ownTlsClientCertificate", "ownTlsCa"],
] as const;

/** The values are valid only if there are no problems. */
export function readSecurity(
  file: FileSettings | undefined,
  settings: Settings,
  { environment, directory }: { readonly environment: Environment; readonly directory: string },
): {
  readonly values: Pick<Configuration, "access" | "tls">;
  readonly problems: readonly Problem[];
} {
  const { access, ...tokens } = addAdminToken(file?.access, environment);
  const files = readTls("own", settings, directory);
  const problems = [...tokens.problems, ...files.problems];
  for (const [name, needed] of NEEDS) {
    const set = settings[name];
    if (set === undefined || settings[needed] !== undefined) continue;
    const message = `${SETTINGS[needed].path} must be set together with ${SETTINGS[name].path}${from(set)}`;
    problems.push({ message, place: set.place });
  }
  for (const [name, { certificateNames = [] }] of Object.entries(access?.callers ?? {})) {
    if (certificateNames.length === 0 || settings.ownTlsCa !== undefined) continue;
    const path = `access.callers.${name}.certificate`;
    const message = `${path} needs tls.clientCa: set it to the file of the authority that signs client certificates`;
    problems.push({ message, place: file?.placeOf(path) });
  }
  const clientCertificate = settings.ownTlsClientCertificate?.value ?? "required";
  const tls = files.tls && ({ ...files.tls, clientCertificate } as TlsConfiguration);
  return { values: { ...(access && { access }), ...(tls && { tls }) }, problems };
}
