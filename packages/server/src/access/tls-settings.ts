// The section `tls`: the certificates of the ports.

import { optional, type SectionOf, section, word } from "tidegate-schema";
import type { Feature } from "../config/loading.ts";
import { checkPemFiles, pemFile } from "../config/pem-files.ts";

const entries = {
  cert: pemFile("the PEM file of the certificate for [TLS](access.md#tls) on all these ports"),
  key: pemFile("the PEM file of its key"),
  clientCa: pemFile(
    "the PEM file of the authority of [client certificates](access.md#client-certificates)",
  ),
  clientCertificate: optional(word(["required", "optional"]), {
    default: "required",
    description: "with `tls.clientCa`: `required` or `optional`",
  }),
};

const schema = {
  tls: optional(section(entries, "{ cert: server.pem, key: server-key.pem }"), { default: {} }),
};

/** TLS is on if `tls.cert` is set. */
export type TlsSettings = SectionOf<typeof schema>;

/** Whether every call needs a client certificate. */
export function requiresCertificate({ tls }: TlsSettings): boolean {
  return tls.clientCa !== undefined && tls.clientCertificate !== "optional";
}

export const tlsFeature = {
  schema,
  complete: ({ tls }, loading) => ({ tls: checkPemFiles("tls", tls, loading) }),
  check(_, loading) {
    loading.requireWith("tls.cert", "tls.key");
    loading.requireWith("tls.key", "tls.cert");
    loading.requireWith("tls.clientCa", "tls.cert");
    loading.requireWith("tls.clientCertificate", "tls.clientCa");
  },
} satisfies Feature<TlsSettings>;
