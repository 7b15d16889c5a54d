/** The default name of the cluster's file. */
export const DEFAULT_FILE = 'cluster.yaml';
