/** For nodes before 0.3.0, which lack some routes. This file can go when no cluster may contain such a node. */
import { Problem } from './api.ts';

export const isUnsupported = (error: unknown): boolean => error instanceof Problem && [404, 405].includes(error.status);

export const lacksHealth = (error: unknown): boolean => error instanceof Problem && error.status === 404;
