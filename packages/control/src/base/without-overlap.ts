/** Returns a function that starts `task`, or joins the run that is in flight. */
export function withoutOverlap<Result>(task: () => Promise<Result>): () => Promise<Result> {
  let running: Promise<Result> | undefined;
  return () => {
    running ??= task().finally(() => {
      running = undefined;
    });
    return running;
  };
}
