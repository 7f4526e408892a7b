import { NextResponse } from "next/server";
import { withRateLimit } from "tidegate/next";
import { limiter } from "./limiter.js";

export default withRateLimit(() => NextResponse.next(), {
  limiter,
  policy: "pages",
  trustProxy: 1,
});
export const config = { matcher: "/((?!api/|_next/static/|favicon.ico).*)" };
