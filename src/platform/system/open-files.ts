/** `ulimit -n`, which Node raises to the hard limit at start. Infinity if there is none, or it is unknown. */
export function openFilesMax(): number {
  const report: { userLimits?: { open_files?: { soft?: unknown } } } = process.report.getReport();
  const soft = report.userLimits?.open_files?.soft;
  return typeof soft === 'number' ? soft : Number.POSITIVE_INFINITY;
}
