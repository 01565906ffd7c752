/**
 * A payment API on Fastify of which any number of instances can run. A repeated request with the same Idempotency-Key
 * header is charged once, each tick of the schedule runs on one instance, and one instance is the leader.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { fastify, type FastifyRequest } from 'fastify';
import { fastifyQuorate } from 'quorate/fastify';

const me = process.argv[2] ?? `instance ${process.pid}`;
const app = fastify({ logger: { level: 'warn' } });
const endpoints = process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379';
await app.register(fastifyQuorate, {
  endpoints,
  name: me,
  connectInBackground: true,
  readiness: '/ready',
  readyInOutage: true,
});

// A real API authenticates the customer.
const scope = (request: FastifyRequest): string => (request.params as { customer: string }).customer;
app.post(
  '/customers/:customer/charges',
  { config: { quorate: { idempotency: { scope }, rateLimit: { scope, limit: 100, window: 1_000 } } } },
  async (_request, reply) => {
    const id = await app.quorate.ids('payments/charges').next();
    console.log(`${me} charges: ${id}`); // Call the payment provider here, and pass the key on to it.
    return reply.code(201).send({ id, by: me });
  },
);

await app.quorate.cron('payments/tick', { rule: '* * * * * *', timezone: 'UTC' }, (run) => {
  console.log(`${me} runs tick ${run.scheduledAt.toISOString()}`);
});

const leading = app.quorate.election('payments/leader').lead(
  async (term) => {
    while (!term.stopSignal.aborted) {
      const now = new Date();
      term.assertHeld();
      console.log(`${me} leads in term ${term.token} at ${now.toISOString()}`);
      await delay(200, undefined, { signal: term.stopSignal });
    }
  },
  { ttl: 3_000, restart: true },
);
leading.catch((error: unknown) => {
  // `lead` rejects with CLOSED when the application closes.
  if (app.quorate.state !== 'closed') throw error;
});

for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => void app.close());
const url = await app.listen({ host: '127.0.0.1', port: Number(process.env['PORT'] ?? 0) });
console.log(`${me} has started on ${url}`);
