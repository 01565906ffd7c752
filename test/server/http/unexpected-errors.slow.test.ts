import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { JsonText } from '../../../server/http/gateway/json-text.ts';
import { ProbeServer } from '../../../server/http/probe-server.ts';
import { endpointUrl } from '../../../server/lib/endpoint-url.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import { serveMember } from '../rpc/served-member.ts';

const error = new RangeError('injected');
const MESSAGE = 'request failed with an unexpected error';

describe('JSON gateway', () => {
  /** Sends a range request whose response fails to convert to JSON after `pieces` pieces. */
  async function rangeFailingAfter(pieces: number) {
    const logger = { ...silentLogger, error: vi.fn<() => void>() };
    const member = await serveMember({ logger });
    let count = 0;
    const next = vi.spyOn(JsonText.prototype, 'next').mockImplementation(() => {
      if (count++ < pieces) return ' ';
      throw error;
    });
    onTestFinished(() => next.mockRestore());
    return { logger, response: fetch(`${member.url}/v3/kv/range`, { method: 'POST', body: '{"key":"YQ=="}' }) };
  }

  it('responds with 500 and logs the error if the conversion to JSON fails', async () => {
    const { logger, response } = await rangeFailingAfter(0);
    expect((await response).status).toBe(500);
    expect(logger.error).toHaveBeenCalledWith(MESSAGE, { method: '/v3/kv/range', error });
  });

  it('closes the connection if the conversion fails after the headers were sent', async () => {
    const { logger, response } = await rangeFailingAfter(2);
    await expect(response.then((started) => started.text())).rejects.toThrow(TypeError);
    expect(logger.error).toHaveBeenCalledWith(MESSAGE, { method: '/v3/kv/range', error });
  });
});

describe('the health probe server', () => {
  it('responds with 500 and logs the error if a route handler fails', async () => {
    const logger = { ...silentLogger, error: vi.fn<() => void>() };
    const server = new ProbeServer(() => 0);
    onTestFinished(() => server.close());
    server.routes.add('/metrics', () => Promise.reject(error));
    await server.listen([endpointUrl('127.0.0.1', 0)], logger);
    expect((await fetch(`${server.urls[0]}/metrics`)).status).toBe(500);
    expect(logger.error).toHaveBeenCalledWith(MESSAGE, { method: '/metrics', error });
  });
});
