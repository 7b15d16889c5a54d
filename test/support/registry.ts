/** The environment for npm, which may need the certificates that vitest.config.ts withholds from other programs. */
export function registryEnvironment(): NodeJS.ProcessEnv {
  const { NODE_EXTRA_CA_CERTS, REGISTRY_CA_CERTS } = process.env;
  return { ...process.env, NODE_EXTRA_CA_CERTS: REGISTRY_CA_CERTS ?? NODE_EXTRA_CA_CERTS };
}
