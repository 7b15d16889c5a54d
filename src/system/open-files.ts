/**
 * The maximum number of open files and sockets of this process (`ulimit -n`; Node raises the soft limit to the hard one when it starts). Infinity if
 * the system has no limit, or does not report it.
 */
export function openFilesMax(): number {
  const report: { userLimits?: { open_files?: { soft?: unknown } } } = process.report.getReport();
  const soft = report.userLimits?.open_files?.soft;
  return typeof soft === 'number' ? soft : Number.POSITIVE_INFINITY;
}
