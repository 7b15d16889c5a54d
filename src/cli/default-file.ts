export const DEFAULT_FILE = 'cluster.yaml';
