// The token and the certificates with which commands call a service. They come from the environment, because other
// users of a machine can read a command line.

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { createSecureContext } from "node:tls";
import { HAS_PLACEHOLDER, hasPlaceholder } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { CommandError, type Context } from "./context.ts";

/** The token of a client as a header, and its certificates in PEM. */
export interface Credentials {
  readonly headers: { readonly authorization?: string };
  readonly tls: {
    readonly ca?: string;
    readonly cert?: string;
    readonly key?: string;
    readonly allowPartialTrustChain?: boolean;
  };
}

/** The variable that names the file for each option of TLS. */
const FILE_VARIABLES = { ca: "TIDEGATE_CA", cert: "TIDEGATE_CERT", key: "TIDEGATE_KEY" };

/** @throws CommandError if the credentials cannot be used. */
export function readCredentials(context: Context): Credentials {
  return { headers: readTokenHeader(context), tls: readTlsFiles(context) };
}

function readTokenHeader({ environment }: Context): Credentials["headers"] {
  const token = environment.TIDEGATE_TOKEN?.trim() ?? "";
  if (hasPlaceholder(token)) {
    throw new CommandError(`TIDEGATE_TOKEN ${HAS_PLACEHOLDER}; set it to the token itself`);
  }
  if (!/^[!-~]*$/.test(token)) {
    throw new CommandError(
      "TIDEGATE_TOKEN must hold one token, of ASCII characters without spaces",
    );
  }
  return token === "" ? {} : { authorization: `Bearer ${token}` };
}

function readTlsFiles({ environment, directory }: Context): Credentials["tls"] {
  const tls: Record<string, string> = {};
  for (const [option, variable] of Object.entries(FILE_VARIABLES)) {
    const name = environment[variable]?.trim();
    if (!name) continue;
    try {
      tls[option] = readFileSync(resolve(directory, name), "utf8");
      // Validating after each file lets the error name the variable at fault.
      createSecureContext(tls);
    } catch (error) {
      throw new CommandError(
        `${variable} must name a valid PEM file, got "${name}": ${messageOf(error)}`,
      );
    }
  }

  if ((tls.cert === undefined) !== (tls.key === undefined)) {
    throw new CommandError(
      "TIDEGATE_CERT and TIDEGATE_KEY must be set together, got only one of them",
    );
  }
  // The trusted CA may be an intermediate one, without its root.
  return tls.ca === undefined ? tls : { ...tls, allowPartialTrustChain: true };
}

/** Creates the error for a failure to verify the certificate of a service; undefined for other errors. */
export function distrustError(
  url: string,
  { code = "", message }: NodeJS.ErrnoException,
): CommandError | undefined {
  if (!/CERT|UNABLE_TO_VERIFY/.test(code)) return undefined;
  return new CommandError(
    `the certificate of ${url} is not trusted: ${message.split(";", 1)[0]}`,
    "Set TIDEGATE_CA to the CA's certificate file, and use a host name in --url that the certificate covers.",
  );
}
