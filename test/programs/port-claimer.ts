/** Says which ports it was given, and lives until it is killed: `node port-claimer.js COUNT`. */
import { freePorts } from '../../src/testing/free-ports.ts';

const ports = await freePorts(Number(process.argv[2]));
process.stdout.write(`given ${ports.join(' ')}\n`);
process.stdin.resume();
