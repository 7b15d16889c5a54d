const RESOLVED = Promise.resolve();

/** Runs a task in a microtask, once for all that have asked for it until then. */
export class EndOfStep {
  private isDue = false;

  constructor(private readonly task: () => void) {}

  request(): void {
    if (this.isDue) return;
    this.isDue = true;
    // `queueMicrotask` would also create an `AsyncResource`.
    void RESOLVED.then(this.run);
  }

  private readonly run = (): void => {
    this.isDue = false;
    this.task();
  };
}
