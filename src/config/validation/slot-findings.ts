import { SLOT_NAME } from '../../cluster/keys/logical-slots.ts'
import { isObject, type Json, type JsonObject, sectionOf } from '../../cluster/text/json.ts'
import { isTruthy, parseBool, shortForm, textForm } from '../../cluster/text/values.ts'
import { parseLsn } from '../../cluster/wal/lsn.ts'
import type { Finding } from '../sections/section.ts'

const SLOT_SECTION_NAMES = ['slots', 'permanent_slots', 'permanent_replication_slots']

/** Finds the slot entries of a dynamic document that would not create the intended slot. */
export function slotFindings(document: JsonObject): Finding[] {
  const checkEntries = (key: string, fault: (name: string, value: Json) => Omit<Finding, 'path'> | null): Finding[] =>
    Object.entries(sectionOf(document, key)).flatMap(([name, value]) => {
      const found = fault(name, value)
      return found ? [{ ...found, path: [key, name] }] : []
    })
  return [
    ...SLOT_SECTION_NAMES.flatMap((key) => checkEntries(key, slotFault)),
    ...checkEntries('acknowledged_slot_gaps', (_, value) =>
      value !== null && parseLsn(value) === null
        ? error(`${shortForm(value)} acknowledges nothing; expected: an LSN such as 0/3000060`)
        : null,
    ),
    ...misplacedSlots(document['postgresql']),
    ...withoutSynchronousMode(document),
  ]
}

function error(message: string): Omit<Finding, 'path'> {
  return { severity: 'error', message }
}

function slotFault(name: string, value: Json): Omit<Finding, 'path'> | null {
  if (!SLOT_NAME.test(name)) return error('no slot is created; expected: a name of up to 63 of a-z, 0-9 and _')
  if (!isTruthy(value)) return null
  if (!isObject(value))
    return error(`${shortForm(value)} creates no slot; expected: a dictionary with type, database and plugin`)
  const { type, expendable = null } = value
  if (expendable !== null && parseBool(expendable) === undefined)
    return error(`expendable ${shortForm(expendable)} is not usable, the slot is kept; expected: true or false`)
  if (type === 'physical') return null
  if (type !== undefined && type !== 'logical')
    return error(`type ${shortForm(type)} creates no slot; expected: physical or logical`)
  const absent = ['database', 'plugin'].filter((key) => !isTruthy(value[key]))
  if (absent.length > 0 && type === 'logical')
    return error(`no slot is created: a logical slot needs ${absent.join(' and ')}`)
  return absent.length === 1
    ? { severity: 'warning', message: `is a physical slot: a logical one needs ${absent[0]}` }
    : null
}

/** Slots under `postgresql` need their own check, because there any unknown mapping passes for a replica method. */
function misplacedSlots(section: Json | undefined): Finding[] {
  return SLOT_SECTION_NAMES.filter((key) => isObject(section) && isObject(section[key])).map((key) => ({
    ...error(`has no effect here: it counts as ${key}, at the top level`),
    path: ['postgresql', key],
  }))
}

function withoutSynchronousMode(document: JsonObject): Finding[] {
  const key = 'manage_synchronized_standby_slots'
  const mode = document['synchronous_mode']
  if (!parseBool(document[key]) || parseBool(mode) || textForm(mode).toLowerCase() === 'quorum') return []
  return [{ severity: 'warning', path: [key], message: 'has no effect without synchronous_mode' }]
}
