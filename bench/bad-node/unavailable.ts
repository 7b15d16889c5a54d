/** Why a fault cannot be made. */
export interface Unavailable {
  readonly reason: string;
}

export const NOT_REQUESTED: Unavailable = { reason: 'it was not requested' };
