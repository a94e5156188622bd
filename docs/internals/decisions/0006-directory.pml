/* A model of src/one-per-key/directory.ts and lists.ts for the model checker spin. If you change the protocol, change
   this file too. test/slow/directory-model.test.ts runs it, with the bounds and the faults that are listed there:

     spin -a -DMEMBERS=2 0006-directory.pml && cc -O2 -DSAFETY -o pan pan.c && ./pan -m3000000

   It checks rules 1 to 3: no member opens a key that another one has open. There's one key, and the member with the
   lower number ranks higher for it. Members join through any other, hear of each other late, stop being ready and
   become ready again, exit at any moment, and restart under the same name. A leave is a member that stops being ready,
   closes its object and exits. Requests and responses can be late or lost, and can outlive their sender. Any member
   can claim the key at any time, because the router only guesses.

   It assumes that:
   - no running member is declared dead, so it leaves out rule 4, doubt.ts and the comparison of ages. A member
     forgets a dead one at any later time, which covers asking a second member first;
   - a cluster starts with one member, so it leaves out the wait of `FIRST_MS`;
   - a member exits only if the other two know each other, because otherwise they're in a partition;
   - one member's requests to another arrive in order. They share a connection, and a new connection closes the old one
     (incoming-messages.ts). Responses arrive in any order.

   It also leaves out lists of more than one page, and doesn't check that a claim ever succeeds. Each member has at most
   one request for a list and one for a release in flight to each peer, and a long poll is a request that arrives late.
   `npm run explore` tests the real code without these limits. */

#ifndef MEMBERS
#define MEMBERS 2 /* or 3 */
#endif
/* How many calls can be in flight in the whole cluster. */
#ifndef CALLS
#define CALLS 4
#endif
/* How often a member can exit, and stop being ready, in the whole cluster. */
#define ANY 7
#ifndef EXITS
#define EXITS ANY
#endif
#ifndef NOT_READY
#define NOT_READY ANY
#endif
/* If 1, the members are running from the start, and know each other's tokens. */
#ifndef HAVE_MET
#define HAVE_MET 0
#endif

/* -DFAULT=NAME removes one rule or guard. */
#define OPENS_WITHOUT_LIST 1
#define OPENS_LISTED_KEY 2
#define OPENS_WITHOUT_RELEASE 3
#define RELEASES_OPEN_KEY 4
#define FORGETS_RELEASE 5
#define SENT_LIST_KEEPS_RELEASE 6
#define READ_LIST_KEEPS_RELEASE 7
#define IGNORES_ROSTER 8
#define OPENS_WHEN_NOT_READY 9
#define ACCEPTS_OLD_PAGE 10
#define EMPTY_WITH_OBJECTS 11
#define EMPTY_WITH_LIST 12
#define ANSWERS_OLD_REQUEST 13
#ifndef FAULT
#define FAULT 0
#endif

/* Peer.theirs */
#define MISSING 0
#define EMPTY 1
#define NAMES_KEY 2
/* Peer.theirToken. A token is only ever compared, so it's enough to know whether its sender still uses it. */
#define UNKNOWN 0
#define CURRENT 1
#define OLD 2
/* Peer.own */
#define SENT 1
#define CLOSED 2
/* Call.type */
#define LIST 1
#define MORE 2
#define RELEASE 3
/* Peer.release */
#define NEEDED 1
#define ASKED 2
/* Call.stage */
#define REQUEST 1
#define RESPONSE 2
/* Call.answer is 0 for null and false, EMPTY or NAMES_KEY for the list after this page, or: */
#define RELEASED 3

typedef Member {
  bit isRunning; bit isReady; bit hasKey;
  bit isClaiming /* `claim` is waiting for releases, and #listCount hasn't changed */
}
typedef Peer {
  bit exists; bit hasReleased; unsigned theirs : 2; unsigned theirToken : 2;
  unsigned own : 2;    /* what the list that was sent to this peer says about the key */
  unsigned release : 2 /* what the claim still needs from this peer */
}
typedef Call {
  unsigned stage : 2; unsigned type : 2; unsigned answer : 2;
  bit isAwaited; /* false once its read or claim is over. Its token still counts */
  bit isBehind;  /* the other request to the same peer was sent first */
  bit hasOldToken; bit isEmpty;
  bit hasYourToken; /* `yourToken` is the receiver's current token */
  bit knowsThird /* the roster */
}

Member members[3];
Peer peers[9];
Call calls[18];
byte inFlight, exits = EXITS, notReady = NOT_READY;

#define PEER(a, b) peers[3 * (a) + (b)]
#define CALL(a, b, isRelease) calls[6 * (a) + 2 * (b) + (isRelease)]
#define THIRD(a, b) (3 - (a) - (b))

inline spend(budget) { budget = (budget == ANY -> ANY : budget - 1) }

inline clear(c) {
  inFlight = inFlight - (c.stage != 0);
  c.stage = 0; c.type = 0; c.answer = 0; c.isAwaited = 0; c.isBehind = 0; c.hasOldToken = 0; c.isEmpty = 0;
  c.hasYourToken = 0; c.knowsThird = 0
}

inline endClaim(m) {
  members[m].isClaiming = 0;
  PEER(m, (m + 1) % 3).release = 0; CALL(m, (m + 1) % 3, 1).isAwaited = 0;
  PEER(m, (m + 2) % 3).release = 0; CALL(m, (m + 2) % 3, 1).isAwaited = 0
}

/* Directory.#read. Clearing `own` only saves states: the next request replaces it anyway. */
inline read(r, s) {
#if FAULT != READ_LIST_KEEPS_RELEASE
  endClaim(r);
#endif
#if FAULT != ACCEPTS_OLD_PAGE
  CALL(r, s, 0).isAwaited = 0;
#endif
  PEER(r, s).hasReleased = 0; PEER(r, s).theirs = MISSING; PEER(s, r).own = 0
}

/* Directory.#meet */
inline meet(d, e) { PEER(d, e).exists = 1; read(d, e) }

/* Deletes a Peer, which makes its token old wherever it is. */
inline forget(f, g) {
  PEER(f, g).exists = 0; PEER(f, g).hasReleased = 0; PEER(f, g).theirs = MISSING; PEER(f, g).theirToken = UNKNOWN;
  PEER(f, g).own = 0; PEER(f, g).release = 0; PEER(g, f).own = 0;
  if :: PEER(g, f).theirToken == CURRENT -> PEER(g, f).theirToken = OLD :: else fi;
  outdate(CALL(f, g, 0), CALL(g, f, 0)); outdate(CALL(f, g, 1), CALL(g, f, 1))
}
inline outdate(outgoing, incoming) {
  if
  :: outgoing.stage == REQUEST -> outgoing.hasOldToken = 1; outgoing.isAwaited = 0
  :: else -> clear(outgoing)
  fi;
  if :: incoming.stage == RESPONSE -> incoming.hasOldToken = 1 :: else -> incoming.hasYourToken = 0 fi
}

/* Directory.#greeted. Two old tokens may or may not be the same. There's no fault for the new read, because it's there
   for a peer that has declared this member dead. */
inline greeted(u, v, isOld) {
  if
  :: PEER(u, v).theirToken == OLD || (PEER(u, v).theirToken == CURRENT && isOld) -> read(u, v)
  :: PEER(u, v).theirToken == OLD && isOld
  :: else
  fi;
  PEER(u, v).theirToken = (isOld -> OLD : CURRENT)
}

/* Directory.#mayOpen. A ready member first reads the lists of the peers that it has released the key to. */
#define ALLOWS(a, b) (!PEER(a, b).exists || \
  ((PEER(a, b).theirs != MISSING || FAULT == OPENS_WITHOUT_LIST) && !(members[a].isReady && PEER(a, b).hasReleased)))
#define MAY_OPEN (members[x].isRunning && !members[x].hasKey && ALLOWS(x, y) && ALLOWS(x, z))
/* Directory.listedOn */
#define IS_LISTED (FAULT != OPENS_LISTED_KEY && (PEER(x, y).theirs == NAMES_KEY || PEER(x, z).theirs == NAMES_KEY))
#define MUST_ASK(b) (FAULT != OPENS_WITHOUT_RELEASE && PEER(x, b).exists && (!members[x].isReady || b < x))

/* Objects.#open */
inline open() {
  members[x].hasKey = members[x].isReady || FAULT == OPENS_WHEN_NOT_READY;
  assert(!members[x].hasKey || (!members[y].hasKey && !members[z].hasKey))
}

proctype member(byte x, y, z) {
end:
  do
  :: d_step { !members[x].isRunning && !members[y].isRunning && !members[z].isRunning ->
       members[x].isRunning = 1; members[x].isReady = 1 }
  /* Directory.claim, before and after its `await` */
  :: d_step { MAY_OPEN && !IS_LISTED && !members[x].isClaiming ->
       if
       :: MUST_ASK(y) || MUST_ASK(z) ->
            members[x].isClaiming = 1;
            PEER(x, y).release = (MUST_ASK(y) -> NEEDED : 0); PEER(x, z).release = (MUST_ASK(z) -> NEEDED : 0)
       :: else -> open()
       fi }
  :: d_step { members[x].isClaiming && !PEER(x, y).release && !PEER(x, z).release ->
       if :: MAY_OPEN -> open() :: else fi;
       endClaim(x) }
  /* Directory.closed */
  :: d_step { members[x].hasKey -> members[x].hasKey = 0;
       if :: PEER(x, y).own == SENT -> PEER(x, y).own = CLOSED :: else fi;
       if :: PEER(x, z).own == SENT -> PEER(x, z).own = CLOSED :: else fi }
  :: d_step { members[x].isReady && notReady > 0 -> spend(notReady); members[x].isReady = 0 }
  :: d_step { members[x].isRunning && !members[x].isReady -> members[x].isReady = 1 }
  :: d_step { members[x].isRunning && exits > 0 &&
              (!members[y].isRunning || !members[z].isRunning || (PEER(y, z).exists && PEER(z, y).exists)) ->
       spend(exits); members[x].isRunning = 0; members[x].isReady = 0; members[x].hasKey = 0;
       endClaim(x); forget(x, y); forget(x, z) }
  od
}

/* What x does about y. */
proctype pair(byte x, y, z) {
end:
  do
  /* x joins through y, and gets its member list. */
  :: d_step { !members[x].isRunning && members[y].isRunning ->
       members[x].isRunning = 1; members[x].isReady = 1; meet(x, y);
       if :: PEER(y, z).exists -> meet(x, z) :: else fi }
  :: d_step { members[x].isRunning && members[y].isRunning && !PEER(x, y).exists -> meet(x, y) }
  :: d_step { PEER(x, y).exists && !members[y].isRunning -> forget(x, y) }
  :: d_step { members[x].isReady && PEER(x, y).hasReleased -> read(x, y) }
  od
}

#define THIS CALL(x, y, isRelease)
#define OTHER CALL(x, y, 1 - isRelease)
#define CAN_SEND (THIS.stage == 0 && inFlight < CALLS)

inline send(what) {
  inFlight++; THIS.stage = REQUEST; THIS.type = what; THIS.isAwaited = 1; THIS.isBehind = OTHER.stage == REQUEST;
  THIS.hasYourToken = PEER(x, y).theirToken == CURRENT
}

inline failed() { if :: THIS.isAwaited && isRelease -> endClaim(x) :: else fi }

/* Directory.#answer on y */
inline respond() {
  if
  :: THIS.type == RELEASE && !members[y].isReady && (!members[y].hasKey || FAULT == RELEASES_OPEN_KEY) ->
       PEER(y, x).hasReleased = FAULT != FORGETS_RELEASE; THIS.answer = RELEASED
  :: THIS.type == LIST && (THIS.knowsThird == PEER(y, z).exists || FAULT == IGNORES_ROSTER) ->
#if FAULT != SENT_LIST_KEEPS_RELEASE
       endClaim(y);
#endif
       /* Lists.firstPage */
       if :: THIS.isEmpty && PEER(y, x).theirs == MISSING -> PEER(y, x).theirs = EMPTY :: else fi;
       PEER(y, x).own = (members[y].hasKey && x < y -> SENT : 0);
       THIS.answer = (PEER(y, x).own == SENT -> NAMES_KEY : EMPTY)
  :: THIS.type == MORE ->
       /* Lists.nextPage */
       if :: PEER(y, x).own == CLOSED -> PEER(y, x).own = 0; THIS.answer = EMPTY :: else -> THIS.answer = NAMES_KEY fi
  :: else
  fi
}

/* The calls from x to y, either those of Lists.read or those of Directory.claim. */
proctype caller(byte x, y, z; bit isRelease) {
end:
  do
  :: d_step { CAN_SEND && isRelease && PEER(x, y).release == NEEDED -> send(RELEASE); PEER(x, y).release = ASKED }
  /* Lists.#readOnce. The code starts over only after a failure, but allowing it at any time saves states. */
  :: d_step { CAN_SEND && !isRelease && PEER(x, y).exists ->
       send(LIST); THIS.knowsThird = PEER(x, z).exists;
       THIS.isEmpty = (PEER(x, y).theirs == MISSING || FAULT == EMPTY_WITH_LIST) &&
         (!members[x].hasKey || FAULT == EMPTY_WITH_OBJECTS) }
  :: d_step { CAN_SEND && !isRelease && PEER(x, y).theirs == NAMES_KEY -> send(MORE) }
  /* The call is lost or times out, or y doesn't list x. */
  :: d_step { THIS.stage != 0 -> failed(); clear(THIS); OTHER.isBehind = 0 }
  /* Directory.#respond. This isn't a d_step, because `greeted` has a choice. */
  :: atomic { THIS.stage == REQUEST && !THIS.isBehind && PEER(y, x).exists ->
       if
       :: THIS.hasYourToken || FAULT == ANSWERS_OLD_REQUEST -> greeted(y, x, THIS.hasOldToken); d_step { respond() }
       :: else
       fi;
       d_step {
         OTHER.isBehind = 0;
         if
         :: THIS.hasOldToken -> clear(THIS)
         :: else -> THIS.stage = RESPONSE; THIS.type = 0; THIS.isEmpty = 0; THIS.hasYourToken = 0; THIS.knowsThird = 0
         fi } }
  /* The rest of Directory.#call, and of its caller */
  :: atomic { THIS.stage == RESPONSE ->
       greeted(x, y, THIS.hasOldToken);
       d_step {
         if
         :: THIS.isAwaited && THIS.answer == RELEASED -> PEER(x, y).release = 0
         :: THIS.isAwaited && (THIS.answer == EMPTY || THIS.answer == NAMES_KEY) ->
              PEER(x, y).theirs = THIS.answer
         :: else -> failed()
         fi;
         clear(THIS) } }
  od
}

init {
  byte x, y;
  atomic {
    for (x : 0 .. MEMBERS - 1) {
      members[x].isRunning = HAVE_MET; members[x].isReady = HAVE_MET;
      run member(x, (x + 1) % 3, (x + 2) % 3);
      for (y : 0 .. MEMBERS - 1) {
        if
        :: x != y ->
             PEER(x, y).exists = HAVE_MET; PEER(x, y).theirToken = (HAVE_MET -> CURRENT : UNKNOWN);
             run pair(x, y, THIRD(x, y)); run caller(x, y, THIRD(x, y), 0); run caller(x, y, THIRD(x, y), 1)
        :: else
        fi
      }
    }
  }
}
