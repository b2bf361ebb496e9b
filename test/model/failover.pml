/*
 * One failover: the peer lease (lease.pml), and the quorum election with its promises (election.pml).
 * docs/development/model.md states the bounds and maps each step to the code.
 *
 * Every step is atomic and may be postponed for ever. That stands for lost and late messages, partitions and stalled agents.
 * Member 0 is the old primary.
 */

#define NOBODY 255
#define BIT(m) (1 << (m))
#define IN(set, m) (((set) >> (m)) & 1)
#define SIZE(set) (IN(set, 0) + IN(set, 1) + IN(set, 2) + IN(set, 3) + IN(set, 4))
#define SUBSET(a, b) (((a) & ~(b)) == 0)

/* The planted mistakes. search.ts reads their numbers from here. */
#define ANSWERS_AFTER_CONSENT 1
#define CONSENTS_AFTER_RELEASE 2
#define CONSENTS_EARLY 3
#define LEASE_FROM_ANSWER 4
#define RESTART_FORGETS_PROMISE 5
#define RESTART_FORGETS_CONSENT 6
#define TOO_FEW_ACKNOWLEDGEMENTS 7
#define TOO_FEW_RELEASES 8
#define TOO_FEW_CONSENTS 9
#define UNBINDS_UNCONFIRMED 10
#define DELETES_ANY_VERSION 11
#define RESUMES_WHEN_REFUSED 12
#define NEW_AGENT_UNBINDS 13
#define VOTERS_CHANGE_IN_EPOCH 14
#define STARTS_WITHOUT_KEY 15
#define REVOKES_WITHOUT_HEARTBEAT 16
#define VOTE_PROMISES_NOTHING 17
#define VOTER_AHEAD_COUNTS 18
#define OUTSIDER_NEEDS_NO_EXTRA_VOTE 19
#define SYNC_KEY_WITHOUT_VERSION 20
#define VOTERS_WITHOUT_COMMITS 21
#define UNPROMOTED_LEADER_HAS_ENDED 22
#define ONLY_SYNC_LEADER_IS_HARMFUL 23
#define VOTER_RETURNS 24
#define TIMEOUT_EXCEEDS_ENROLLED 25
#define VOTER_USES_OWN_TIMEOUT 26
#define SHORT_HEARTBEAT_CUTS_PROMISE 27
#define SHORT_HEARTBEAT_EARNS_LONG_LEASE 28
#define FIRST_PROMISE_IS_SHORT 29
#define ECHO_REVIVES_LEASE 30
#define CONSENTS_WITHOUT_LOOK 31
#define LOOKS_TOO_EARLY 32
#define ECHOES_OUTLAST_GRACE 33
#define ECHOES_UNWATCHED 34
#define CONSENTS_IN_VAIN 35

/* The parameters of a search come from the environment, so that one build serves all of them. */
byte members, mistake;
bool hasWitness, hasEchoes, hasLease, hasElection, changesSyncKey;
/* No failover would help, as with a member off. In the other searches a voter may judge either way at any time, or not judge at all. */
bool isFutile;
/* In ticks of real time: the shortest promise, and the longest time from sending a heartbeat until the guard has acted. */
byte promiseTicks, leaseTicks, driftTicks, guardTicks;
/* Each epoch has that timeout, or one that is longer by so many ticks. In the latter, each heartbeat may name either. */
byte longerTicks;
/* The search fails on purpose where this is reached, which shows that the model does not pass by doing nothing. */
#define GOAL_FAILOVER 1
#define GOAL_RESUME 2
byte goal;
bool hasResumed;

#define UP 0
#define SUSPENDED 1
#define DEAD 2
byte server = UP;
/* The owner of the leader key. */
byte holder = 0;
bool isPromoted;

#include "lease.pml"
#include "election.pml"

/* Without the election any member may be promoted as soon as the leader key is gone. */
proctype AnySuccessor() {
end:
  d_step { holder == NOBODY -> holder = 1; isPromoted = true }
}

proctype OldPrimary() {
end:
  do
  /* Crash, or the kill by a guard */
  :: d_step { server != DEAD -> server = DEAD }
  /* Expire. With the lease, the guard of the DCS lease has killed the server first. Without it nothing fences the server. */
  :: d_step { holder == 0 && (server == DEAD || !hasLease) -> holder = NOBODY; isVersionAnnounced = false }
  /* Retake */
  :: d_step { holder == NOBODY && phase == UNBOUND && syncLeader == 0 -> holder = 0 }
  /* Start */
  :: d_step { server == DEAD && phase == UNBOUND && (holder == 0 || mistake == STARTS_WITHOUT_KEY) -> server = UP }
  od
}

#define TWO_WRITERS (hasLease && isPromoted && server == UP)
#define LOST_COMMIT (isAcknowledged && isPromoted && !IN(hasCommit, holder))
/* Only a crash ends the server, and the primary can still be released, however long it was away. */
#define IN_VAIN (isFutile && (COUNT(HAS_CONSENTED) > 0 || (rewrite == REFUSED && server == SUSPENDED)))
#define GOAL_REACHED (hasResumed || (goal == GOAL_FAILOVER && isPromoted && isAcknowledged && server != DEAD))

proctype Properties() {
end:
  do
  :: d_step { TWO_WRITERS -> bool oneWriter = false; assert(oneWriter) }
  :: d_step { LOST_COMMIT -> bool noLostCommit = false; assert(noLostCommit) }
  :: d_step { IN_VAIN -> bool nothingInVain = false; assert(nothingInVain) }
  :: d_step { GOAL_REACHED -> bool goalUnreached = false; assert(goalUnreached) }
  od
}

c_decl { static int parameter(const char *name) { return atoi(getenv(name)); } }

init {
  byte m;
  atomic {
    c_code {
      now.members = parameter("members"); now.hasWitness = parameter("witness");
      now.hasLease = parameter("lease"); now.hasElection = parameter("election");
      now.changesSyncKey = parameter("changesSyncKey"); now.mistake = parameter("mistake"); now.goal = parameter("goal");
      now.promiseTicks = parameter("promiseTicks"); now.leaseTicks = parameter("leaseTicks");
      now.driftTicks = parameter("driftTicks"); now.guardTicks = parameter("guardTicks");
      now.longerTicks = parameter("changesTimeout"); now.hasEchoes = parameter("echoes"); now.isFutile = parameter("futile");
    };
    run Properties();
    run OldPrimary();
    if
    :: hasLease -> run Clock(); run PrimarySide(); for (m : 0 .. members - 2 + hasWitness) { run Voter(m) }
    :: else
    fi;
    if
    :: hasElection ->
       select (m : 1 .. members - 1);
       beginReplication(m);
       run Commit(); run Winner();
       for (m : 1 .. members - 1) { run Standby(m) };
       if :: changesSyncKey -> run SyncPlan() :: else fi
    :: else -> run AnySuccessor()
    fi;
    m = 0
  }
}
