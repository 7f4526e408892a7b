/** Whether the host runs edited modules again, as the dev servers of Next.js and Vite and `bun --hot` do. */
export function isDevServer(): boolean {
  try {
    // Bundlers replace exactly the first expression. Next.js warns about any other use of a bare `process`.
    return process.env.NODE_ENV === "development" || globalThis.process.execArgv.includes("--hot");
  } catch {
    // A browser has no `process`.
    return false;
  }
}
