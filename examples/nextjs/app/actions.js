"use server";

import { headers } from "next/headers";
import { denialMessage } from "tidegate";
import { clientIp } from "tidegate/next";
import { limiter } from "../limiter.js";

export async function sendMessage(_previous, form) {
  const key = clientIp(await headers(), { trustProxy: 1 });
  const decision = await limiter.check({ policy: "messages", key });
  if (!decision.allowed) return { status: denialMessage(decision), draft: form.get("message") };
  return { status: `Received: ${form.get("message")}` };
}
