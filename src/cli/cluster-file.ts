import { fileURLToPath } from 'node:url';
import type { ClusterConfig } from '../platform/config/cluster-config.ts';
import { ID_VARIABLE, namesNodes } from '../platform/config/environment.ts';
import { loadConfig } from '../platform/config/load-config.ts';
import { assetUrl } from '../platform/system/asset-url.ts';
import { DEFAULT_FILE, hasDefaultFile } from './default-file.ts';

/** The packaged configuration: three nodes on loopback. */
export const PACKAGED = fileURLToPath(assetUrl('../../cluster.yaml'));

/**
 * Loads the first of: `file`, {@link DEFAULT_FILE}, the nodes in the environment, {@link PACKAGED} with its data in the
 * current folder. `id`: the node that runs here.
 */
export function localConfig(
  file: string | undefined,
  id = process.env[ID_VARIABLE],
  warn?: (warning: string) => void,
): { readonly config: ClusterConfig; readonly isPackaged: boolean } {
  const environment = { ...process.env, [ID_VARIABLE]: id };
  const isFile = file !== undefined || hasDefaultFile();
  const isPackaged = !isFile && !namesNodes(environment);
  const [used, folder] = isPackaged ? [PACKAGED, process.cwd()] : [isFile ? (file ?? DEFAULT_FILE) : undefined];
  return { config: loadConfig(used, folder, environment, warn), isPackaged };
}
