export { load } from "../offer/+page.server.js";

export const prerender = true;
