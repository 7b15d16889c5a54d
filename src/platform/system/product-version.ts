import { readFileSync } from 'node:fs';
import { assetUrl } from './asset-url.ts';

/** The version in package.json, which is next to `dist/`; `unknown` if it cannot be read. */
export function productVersion(): string {
  const manifest: unknown = JSON.parse(readFileSync(assetUrl('../../package.json'), 'utf8'));
  const version =
    typeof manifest === 'object' && manifest !== null && 'version' in manifest ? manifest.version : undefined;
  return typeof version === 'string' ? version : 'unknown';
}
