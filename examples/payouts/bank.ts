import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';

const keys = new Set<unknown>();
let hangsNext = false;

createServer(async (request, response) => {
  if (request.url === '/hang') {
    hangsNext = true;
    response.end();
    return;
  }
  const transfer = await text(request);
  const key = request.headers['idempotency-key'];
  console.log(keys.has(key) ? 'repeated' : 'paid', transfer);
  keys.add(key);
  if (!hangsNext) setTimeout(() => response.end(), 3_000);
  hangsNext = false;
}).listen(4000, '127.0.0.1');
