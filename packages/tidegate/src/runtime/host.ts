/** Whether the host runs edited modules again, as the dev servers of Next.js and Vite and `bun --hot` do. */
export function isDevServer(): boolean {
  try {
    // Bundlers replace exactly this expression.
    return process.env.NODE_ENV === "development" || process.execArgv.includes("--hot");
  } catch {
    // A browser has no `process`.
    return false;
  }
}
