// `tidegate dashboard`: the service with only its admin port, and with the policies that applications publish.

import { adminFrontend } from "../../frontends/admin/admin-frontend.ts";
import type { Context } from "../context.ts";
import { type ServeOptions, serve } from "./serve.ts";

interface DashboardOptions extends ServeOptions {
  readonly url: string | undefined;
  readonly prefix?: string;
}

export function dashboard(options: DashboardOptions, context: Context): Promise<number> {
  const { url, prefix, port } = options;
  // As variables, the arguments override the file, also after a reload.
  const environment = {
    ...context.environment,
    TIDEGATE_APPLICATIONS: "true",
    // These ports stay closed, so the dashboard may have their numbers.
    TIDEGATE_HTTP_PORT: "0",
    TIDEGATE_GRPC_PORT: "0",
    ...(url && { TIDEGATE_STORE: url }),
    ...(prefix && { TIDEGATE_REDIS_PREFIX: prefix }),
    ...(port !== undefined && { TIDEGATE_ADMIN_PORT: `${port}` }),
  };
  return serve(
    options,
    { ...context, environment },
    { takesNoChecks: true, frontends: [["admin", adminFrontend]] },
  );
}
