const STATUS_CODES = {
  QUORATE_IDEMPOTENCY_KEY_INVALID: 400,
  QUORATE_IDEMPOTENCY_IN_PROGRESS: 409,
  QUORATE_IDEMPOTENCY_NO_REPLAY: 409,
  QUORATE_IDEMPOTENCY_KEY_REUSED: 422,
  QUORATE_RATE_LIMITED: 429,
  QUORATE_UNAVAILABLE: 503,
} as const;

/** An error for the application's error handler. The caller sees its message, which never quotes the request. */
export class HttpError extends Error {
  override readonly name: string = 'QuorateHttpError';
  readonly code: keyof typeof STATUS_CODES;
  readonly statusCode: number;

  constructor(code: keyof typeof STATUS_CODES, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    this.statusCode = STATUS_CODES[code];
  }
}

/** Returns the 503 error for a failed call to the cluster. Only the log shows `cause`, which can name members. */
export function unavailableError(cause: unknown): HttpError {
  return new HttpError('QUORATE_UNAVAILABLE', 'the service is temporarily unavailable', { cause });
}
