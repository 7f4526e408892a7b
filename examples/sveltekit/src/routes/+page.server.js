import { fail } from "@sveltejs/kit";
import { denialMessage } from "tidegate";
import { clientIp } from "tidegate/fetch";
import { limiter } from "../lib/server/limiter.js";

export const actions = {
  async default({ request }) {
    const decision = await limiter.check({ policy: "messages", key: clientIp(request) });
    const message = (await request.formData()).get("message");
    if (!decision.allowed) return fail(429, { status: denialMessage(decision), draft: message });
    return { status: `Received: ${message}` };
  },
};
