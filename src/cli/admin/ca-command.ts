import { FatalError } from '../../platform/contracts/errors.ts';
import { clusterFile, secretOf, trustedBy } from '../cluster-address.ts';
import { EXIT } from '../exit-codes.ts';
import { print } from '../terminal.ts';

/** Prints the CA certificates that clients must trust. Errors: {@link FatalError} if there are none. */
export async function ca({ config: file }: { readonly config?: string }): Promise<number> {
  const config = await clusterFile(file);
  const secret = secretOf(config);
  if (secret === undefined)
    throw new FatalError('there is no cluster.yaml with a secret here: name the file with --config', EXIT.usage);
  if (config?.tls === 'off') throw new FatalError('tls is off: clients need the certificate of your proxy', EXIT.usage);
  const trusted = trustedBy(config, secret);
  if (trusted === undefined)
    throw new FatalError(
      'the nodes use the certificate configured under tls: clients must trust its issuer',
      EXIT.usage,
    );
  await print(trusted);
  return EXIT.ok;
}
