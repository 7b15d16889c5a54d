/** What has happened in a run, one line each. */
export class History {
  private readonly lines: { readonly subject: string; readonly text: string }[] = [];

  /** `subject`: `BUCKET/KEY`, `BUCKET`, {@link CLUSTER} or {@link LOGS}. */
  add(subject: string, text: string, atMs: number): void {
    this.lines.push({ subject, text: `${(atMs / 1000).toFixed(3).padStart(8)} ${text}` });
  }

  /** The lines about the subject, its bucket and the cluster. */
  of(subject: string): readonly string[] {
    const wanted = [subject, subject.split('/')[0], CLUSTER];
    return this.lines.filter((line) => wanted.includes(line.subject)).map(({ text }) => text);
  }

  get all(): readonly string[] {
    return this.lines.map(({ text }) => text);
  }
}

export const CLUSTER = '(cluster)';
export const LOGS = '(logs)';
