// The section `envoy.xds`: the control plane that sends the limits.

import { optionError } from "tidegate/internal/options";
import { checked, named, type OutputOf, optional, secret, section, text } from "tidegate-schema";
import type { Loading } from "../../../config/loading.ts";
import { pemFile } from "../../../config/pem-files.ts";

const URL_EXAMPLE = "https://envoy-gateway:18001";
const TLS_SETTINGS = ["ca", "cert", "key", "serverName"] as const;

const headerName = text("the name of a header in lower case", /^[a-z\d_.-]+$/);
const headerValue = secret(text("a string of printable ASCII", /^[ -~]*$/, { asWritten: false }));

export const xdsSection = section(
  {
    url: checked(validateUrl, {
      type: "string",
      description: `the xDS server, such as \`${URL_EXAMPLE}\`; \`http://\` has no TLS`,
    }),
    nodeId: text("a node's id", /./, {
      description: "the id under which the server keeps the limits",
    }),
    nodeMetadata: optional(named(text(), text(), "{ zone: a }"), {
      description: "sent with the id",
    }),
    headers: optional(named(headerName, headerValue, "{ x-tenant: shop }"), {
      description: "gRPC metadata of the stream",
    }),
    ca: pemFile("the PEM file of the authority of the server's certificate"),
    cert: pemFile("the PEM file of a client certificate. The files are read for each connection"),
    key: pemFile("the PEM file of its key"),
    serverName: optional(text("a host's name", /./), {
      description: "the name that the server's certificate must have",
      otherwise: "the host of `url`",
    }),
  },
  `{ url: ${URL_EXAMPLE}, nodeId: envoy-ratelimit }`,
);

export type XdsSettings = OutputOf<typeof xdsSection>;

function validateUrl(field: string, value: unknown): string {
  const url = typeof value === "string" ? URL.parse(value) : null;
  if (url && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/`) return url.origin;
  throw optionError(field, `a scheme, a host and a port, such as ${URL_EXAMPLE}`, value);
}

export function checkXds(xds: XdsSettings, loading: Loading): void {
  loading.requireWith("envoy.xds.cert", "envoy.xds.key");
  loading.requireWith("envoy.xds.key", "envoy.xds.cert");

  // An invalid url has been reported already, and is missing here.
  if (!xds.url?.startsWith("http:")) return;
  for (const name of TLS_SETTINGS) {
    if (xds[name] === undefined) continue;
    loading.report(`envoy.xds.${name}`, { wrong: "needs a url with https://", atKey: true });
  }
}
