import { denialMessage } from "tidegate";
import { withRateLimit } from "tidegate/fetch";
import { building } from "$app/env";
import { getRequestEvent } from "$app/server";
import { limiter } from "./lib/server/limiter.js";

const limited = withRateLimit((_request, event, resolve) => resolve(event), {
  limiter,
  policy: "pages",
  ip: (_request, event) => event.getClientAddress(),
  // After a click or an enhanced form, SvelteKit shows the `message` of a JSON body.
  onDenied(request, decision) {
    if (getRequestEvent().isDataRequest || request.headers.has("x-sveltekit-action"))
      return Response.json({ message: denialMessage(decision) }, { status: 429 });
  },
});

export const handle = ({ event, resolve }) =>
  building || event.isSubRequest ? resolve(event) : limited(event.request, event, resolve);
