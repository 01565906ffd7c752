/** Encodes and validates SETTINGS frames: RFC 9113, section 6.5. */
import { constants } from 'node:http2';
import { protocolError, windowOverflowError } from './connection-error.ts';
import { flag, type Frame, FRAME_BYTES_MAX, frameSizeError, frameType, WINDOW_MAX } from './frames.ts';
import { headerBytesMax } from './hpack-decoder.ts';

const SETTING_BYTES = 6;
/** Largest legal value of SETTINGS_MAX_FRAME_SIZE. */
const FRAME_SIZE_SETTING_MAX = 2 ** 24 - 1;

/** Returns the SETTINGS frame that a server sends first. */
export function serverSettings(streamsMax: number, windowBytes: number): Frame {
  const settings = [
    [constants.NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, streamsMax],
    [constants.NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, windowBytes],
    [constants.NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, headerBytesMax],
  ] as const;
  const payload = Buffer.alloc(SETTING_BYTES * settings.length);
  for (const [index, [name, value]] of settings.entries()) {
    payload.writeUInt16BE(name, SETTING_BYTES * index);
    payload.writeUInt32BE(value, SETTING_BYTES * index + 2);
  }
  return { type: frameType.settings, flags: 0, stream: 0, payload };
}

/**
 * Validates a client's SETTINGS frame and returns its initial window size, if it has one. Throws ConnectionError for an invalid frame.
 * No other setting affects this server: it never pushes, indexes no response header, and sends frames of the default size.
 */
export function readSettings(frame: Frame): number | undefined {
  const { flags, stream, payload } = frame;
  if (stream !== 0) throw protocolError(`SETTINGS on stream ${stream}`);
  if ((flags & flag.ack) === 0 ? payload.length % SETTING_BYTES !== 0 : payload.length > 0) throw frameSizeError(frame);
  let window: number | undefined;
  for (let at = 0; at < payload.length; at += SETTING_BYTES) {
    const value = payload.readUInt32BE(at + 2);
    switch (payload.readUInt16BE(at)) {
      case constants.NGHTTP2_SETTINGS_ENABLE_PUSH:
        checkRange('SETTINGS_ENABLE_PUSH', value, 0, 1);
        break;
      case constants.NGHTTP2_SETTINGS_MAX_FRAME_SIZE:
        checkRange('SETTINGS_MAX_FRAME_SIZE', value, FRAME_BYTES_MAX, FRAME_SIZE_SETTING_MAX);
        break;
      case constants.NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE:
        if (value > WINDOW_MAX) throw windowOverflowError();
        window = value;
        break;
      default:
    }
  }
  return window;
}

function checkRange(name: string, value: number, min: number, max: number): void {
  if (value < min || value > max) throw protocolError(`${name} is ${value}, expected ${min} to ${max}`);
}
