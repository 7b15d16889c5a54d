/** Metrics computed on collection. Plain numbers count frequent events more cheaply than prom-client does. */
import { Counter, Gauge, type Registry } from 'prom-client';

export function liveGauge(registry: Registry, name: string, help: string, read: () => number): void {
  liveGauges(registry, name, help, [], () => [[{}, read()]]);
}

type Labels = Readonly<Record<string, string | number>>;

/** A gauge whose set of labels may change from one collection to the next. */
export function liveGauges(
  registry: Registry,
  name: string,
  help: string,
  labelNames: readonly string[],
  read: () => Iterable<readonly [labels: Labels, value: number]>,
): void {
  new Gauge({
    name,
    help,
    labelNames: [...labelNames],
    registers: [registry],
    collect() {
      this.reset();
      for (const [labels, value] of read()) this.set(labels, value);
    },
  });
}

export function liveCounter(
  registry: Registry,
  name: string,
  help: string,
  labelNames: readonly string[],
  read: () => Iterable<readonly [labels: Labels, count: number]>,
): void {
  new Counter({
    name,
    help,
    labelNames: [...labelNames],
    registers: [registry],
    collect() {
      this.reset();
      for (const [labels, count] of read()) this.inc(labels, count);
    },
  });
}

/** A duration as the gauge `NAME_seconds`. */
export function liveDurations(
  registry: Registry,
  name: string,
  help: string,
  labelNames: readonly string[],
  readMs: () => readonly (readonly [labels: Labels, ms: number])[],
): void {
  liveGauges(registry, `${name}_seconds`, help, labelNames, () => readMs().map(([labels, ms]) => [labels, ms / 1000]));
}
