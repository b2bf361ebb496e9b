import { type Forecast, QUORUM_KEPT } from '../forecast/forecast.ts'
import type { Takeover } from '../forecast/takeover.ts'
import type { Witness } from '../store/raft-group.ts'
import type { Fields } from './fields.ts'

/**
 * Parses the failover forecast in the cluster state that another agent has sent. A `Forecast` says whether writes continue if one host is lost, and a
 * `Takeover` whether one standby could become the leader. That agent may be of an older release, so missing fields are inferred.
 */

/**
 * `provided` is the condition under which writes continue. Agents before release 5.6 do not check an external DCS, and send none. So the
 * condition that the DCS keeps its quorum is added if they know of fewer than three hosts, or of a silent member.
 */
export function readForecasts(state: Fields): readonly Forecast[] {
  const mayLackQuorum =
    state.list('forecasts', (one) => one).length < 3 ||
    state.list('members', (one) => one.flag('answers')).includes(false)
  return state.list('forecasts', (one) => readForecast(one, mayLackQuorum ? QUORUM_KEPT : null))
}

function readForecast(fields: Fields, assumedCondition: string | null): Forecast | null {
  const [host, writes] = [fields.text('host'), fields.text('writes')]
  if (host === null) return null
  return {
    host,
    leaders: fields.texts('leaders'),
    writes: writes === 'continue' || writes === 'stop' ? writes : 'unknown',
    because: fields.text('because'),
    provided:
      fields.json('provided') === undefined && writes === 'continue' ? assumedCondition : fields.text('provided'),
    lostBytes: fields.number('lostBytes'),
  }
}

/**
 * A `reservation` is a caveat about a standby that can take over. Agents up to release 5.2 do not send that field, so it is extracted from their
 * text. Keep this pattern even if the current wording changes.
 */
const LEGACY_RESERVATION = /^could take over, but (.+)/

export function readTakeover(fields: Fields): Takeover | null {
  const [words, unknown] = [fields.text('words'), fields.text('unknown')]
  if (words === null) return null
  const reservation = fields.text('reservation') ?? LEGACY_RESERVATION.exec(words)?.[1]
  return {
    // An agent of release 5.2 sends `can: false` together with `onlyBySwitchover`.
    can: fields.flag('can') || fields.flag('onlyBySwitchover'),
    words,
    ...(fields.flag('onlyBySwitchover') ? { onlyBySwitchover: true } : {}),
    ...(reservation && { reservation }),
    ...(unknown === null ? {} : { unknown }),
  }
}

export function readWitness(fields: Fields): Witness | null {
  const address = fields.text('address')
  return address === null ? null : { address, isConnected: fields.flag('isConnected') }
}
