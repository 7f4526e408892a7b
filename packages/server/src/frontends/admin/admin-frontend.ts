// The admin frontend: metrics, health probes, the admin API and the dashboard. It has a port of its own, so that
// callers need no access to it.

import type { Frontend } from "../frontend.ts";

export const adminFrontend: Frontend = {
  schema: {},
  async open(context, { host, ports: { admin: port } }) {
    const { startAdminServer } = await import("./admin-server.ts");
    return startAdminServer(context, { name: "metrics", setting: "ports.admin", host, port });
  },
};
