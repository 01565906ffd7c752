/**
 * An instance of the service `names`. Arguments: `ENDPOINT ID HOST NAMESPACE DNS_OPTION_JSON`. It prints its address
 * when it is registered. On SIGUSR2 it drains and prints `drained`. On SIGTERM it drains and exits.
 */
import { promisify } from 'node:util';
import { connect } from '../../../../client/index.ts';
import { startNameServer } from './name-service.ts';

/** Each call takes this long, so that calls are in progress when the instance stops. */
const CALL_MS = 10;

const [endpoint = '', id = '', host = '', namespace = '', dns = ''] = process.argv.slice(2);
const client = await connect(endpoint, { connectTimeout: 60_000, ...(namespace !== '' && { namespace }) });
const { server, address } = await startNameServer(id, host, CALL_MS);
const registration = await client.registry('names').register({ id, address, dns: JSON.parse(dns) });

async function stop(): Promise<void> {
  await registration.drain();
  await promisify(server.tryShutdown.bind(server))();
  await client.close();
}

process.once('SIGUSR2', () => void registration.drain().then(() => console.log('drained')));
process.once('SIGTERM', () => void stop());
console.log(address);
