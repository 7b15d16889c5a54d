/** Times as the HTTP API writes them. */

/** A power of two. */
const SECONDS_KEPT = 256;

/** Caches the texts of recent seconds: values that are read together were often written within a few. */
function textOfSecond(format: (date: Date) => string): (second: number) => string {
  const seconds = new Float64Array(SECONDS_KEPT).fill(Number.NaN);
  const texts: string[] = new Array(SECONDS_KEPT).fill('');
  return (second) => {
    const index = second & (SECONDS_KEPT - 1);
    if (seconds[index] !== second) {
      seconds[index] = second;
      texts[index] = format(new Date(second * 1000));
    }
    return texts[index] ?? '';
  };
}

const httpSecond = textOfSecond((date) => date.toUTCString());
const isoSecond = textOfSecond((date) => date.toISOString().slice(0, -'000Z'.length));

/** The year of an HTTP date has four digits (RFC 9110, 5.6.7). */
const HTTP_DATE_MS_MAX = Date.UTC(10_000, 0) - 1;

export function httpDate(wallMs: number): string {
  return httpSecond(Math.floor(Math.min(wallMs, HTTP_DATE_MS_MAX) / 1000));
}

/** Formats like `Date.toISOString`, which alone takes a third of the time of writing a batch's item. */
export function isoDate(wallMs: number): string {
  const second = Math.floor(wallMs / 1000);
  return `${isoSecond(second)}${String(Math.floor(wallMs) - second * 1000).padStart(3, '0')}Z`;
}
