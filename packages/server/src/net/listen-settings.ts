// The settings of the address and the ports that the service listens on.

import { isIP } from "node:net";
import { isHostName, optionError } from "tidegate/internal/options";
import { checked, flag, optional, type SectionOf, section } from "tidegate-schema";

/** An IP address or a host name, without a port. */
export const host = checked(
  (field, value) => {
    if (typeof value === "string" && (isIP(value) !== 0 || isHostName(value))) return value;
    const expected =
      'an IP address or host name without a port, such as 127.0.0.1, 0.0.0.0 or "::"';
    throw optionError(field, expected, value);
  },
  { type: "string" },
);

/** A port to listen on. All settings with this schema must differ, unless they are 0. */
export const port = checked(
  (field, value) => {
    if (Number.isInteger(value) && Number(value) >= 0 && Number(value) <= 65_535)
      return Number(value);
    throw optionError(field, "a port from 1 to 65535, or 0 for any free one", value);
  },
  { type: "integer", minimum: 0, maximum: 65_535, isPort: true },
);

const ports = {
  http: optional(port, { default: 8080, variable: "TIDEGATE_HTTP_PORT", description: "HTTP" }),
  grpc: optional(port, { default: 8081, variable: "TIDEGATE_GRPC_PORT", description: "gRPC" }),
  admin: optional(port, {
    default: 8082,
    variable: "TIDEGATE_ADMIN_PORT",
    description: "dashboard, admin API and metrics",
  }),
};

export const listenSchema = {
  host: optional(host, {
    default: "127.0.0.1",
    description:
      'the address to listen on; `0.0.0.0` is every IPv4 address of the machine, `"::"` every address',
  }),
  ports: optional(section(ports, "{ http: 8080, grpc: 8081, admin: 8082 }"), { default: {} }),
  reusePort: optional(flag, {
    default: false,
    description:
      "whether services on one Redis [share all ports but `ports.admin`](operations.md#use-all-cores)",
  }),
};

export type ListenSettings = SectionOf<typeof listenSchema>;
