/**
 * Wrap a function literal in this if it is assigned to a property, or a class field, for each request.
 *
 * V8 takes such a literal for a method, and allocates it in the old generation (pretenuring). From there it keeps the
 * whole request alive until the next major collection. An argument of a call is allocated in the young generation.
 */
export const shortLived = <Callback extends (...args: never[]) => unknown>(callback: Callback): Callback => callback;
