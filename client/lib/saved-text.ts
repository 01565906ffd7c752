/** The released entry point `@quorate/client/internal/saved-text`. */
export * from '#common/saved-text.js';
