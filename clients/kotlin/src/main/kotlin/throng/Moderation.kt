package throng

import throng.ffi.BanTerms
import throng.ffi.Command
import throng.ffi.GroupCommand
import throng.ffi.Reply
import java.time.Instant
import kotlin.time.Duration

/** A ban that is in effect. */
data class BannedUser(
    val user: String,
    /** Null if the ban is permanent. */
    val until: Instant?,
    /** The member who imposed the ban; null for the app, and for a ban from before cluster version 5. */
    val by: String? = null,
    /** Empty for none. */
    val reason: String = "",
    /** Whether only the app can lift or replace the ban. */
    val isLocked: Boolean = false,
) {
    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    constructor(user: String, until: Instant?) : this(user, until, null)

    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    fun copy(user: String = this.user, until: Instant? = this.until) = copy(user, until, by, reason, isLocked)
}

/** Why a message is reported. A reason of a newer server is read as [OTHER]. */
enum class ReportReason {
    OTHER,
    SPAM,
    HARASSMENT,
    SEXUAL,
    VIOLENCE,
    ILLEGAL,
}

/** The open report of a message, with its evidence. [Client.messages] reads the message's current content. */
data class ReportedMessage(
    val channel: String,
    val place: Position,
    /** The time of the first report. */
    val reportedAt: Instant,
    /** The reason of each of the first 20 reporters. */
    val reasons: List<ReportReason>,
    /** Null for the app. */
    val sender: String? = null,
    /** The body as it was reported, oldest first. Empty if no evidence is kept, and then so are [contentType] and [attachments]. */
    val versions: List<ReportedVersion> = emptyList(),
    val contentType: String = "",
    val attachments: List<Attachment> = emptyList(),
) {
    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    constructor(channel: String, place: Position, reportedAt: Instant, reasons: List<ReportReason>) : this(channel, place, reportedAt, reasons, null)

    @Deprecated(FOR_COMPILED_CALLERS, level = DeprecationLevel.HIDDEN)
    fun copy(channel: String = this.channel, place: Position = this.place, at: Instant = reportedAt, reasons: List<ReportReason> = this.reasons) =
        copy(channel, place, at, reasons, sender, versions, contentType, attachments)
}

/** A message's body at the time of a report. */
class ReportedVersion internal constructor(
    val reportedAt: Instant,
    val body: ByteArray,
    /** Whether only the start of the body was kept. */
    val isTruncated: Boolean,
) {
    /** The body as UTF-8. */
    val text: String get() = body.decodeToString()

    override fun equals(other: Any?) =
        other is ReportedVersion && reportedAt == other.reportedAt && body.contentEquals(other.body) && isTruncated == other.isTruncated

    override fun hashCode() = body.contentHashCode()
}

/** The methods that [Client] has for sanctions with a reason of up to 512 bytes, and for filtering reports. */
sealed class ModerationMethods : FileMethods() {
    /** Removes a user from a group, with a reason for the app's back end. */
    suspend fun kick(group: String, user: String, reason: String, onPending: (Fence) -> Unit = {}): Unit =
        moderate(group, GroupCommand.Kick(user, reason), onPending)

    /** Stops a user from sending for a time, with a reason for the app's back end. */
    suspend fun mute(group: String, user: String, time: Duration, reason: String, onPending: (Fence) -> Unit = {}) {
        val ms = time.millis("time")
        moderate(group, if (ms == 0UL) GroupCommand.Unmute(user) else GroupCommand.Mute(user, ms, reason), onPending)
    }

    /** Bans a user, with a reason for the app's back end and the group's moderators. */
    suspend fun ban(
        group: String,
        user: String,
        until: Instant? = null,
        deleteMessages: Duration = Duration.ZERO,
        reason: String,
        onPending: (Fence) -> Unit = {},
    ) {
        val terms = BanTerms(until?.native(), null, deleteMessages.millis("deleteMessages"))
        moderate(group, GroupCommand.Ban(user, terms, reason), onPending)
    }

    /** Bans a user for a time, with a reason. */
    suspend fun ban(
        group: String,
        user: String,
        time: Duration,
        deleteMessages: Duration = Duration.ZERO,
        reason: String,
        onPending: (Fence) -> Unit = {},
    ) {
        val terms = BanTerms(null, time.millis("time"), deleteMessages.millis("deleteMessages"))
        moderate(group, GroupCommand.Ban(user, terms, reason), onPending)
    }

    /** Lists the open reports with one of [reasons] unless it is empty, and only of [sender]'s messages if given. */
    suspend fun reports(group: String, limit: Int = 0, reasons: List<ReportReason> = emptyList(), sender: String? = null): List<ReportedMessage> {
        val command = GroupCommand.ReadReports(limit.unsigned("limit"), reasons.map { it.name.lowercase() }, sender)
        return (request(Command.InGroup(group, command)) as Reply.FoundReports).reports.map { it.toApi() }
    }

    internal suspend fun moderate(group: String, command: GroupCommand, onPending: (Fence) -> Unit) {
        val fence = (request(Command.InGroup(group, command)) as Reply.Fenced).fence
        if (fence.pending.isNotEmpty()) onPending(Fence(fence.pending, fence.more.toInt()))
    }
}

internal fun throng.ffi.BannedUser.toApi() = BannedUser(user, untilMs?.let(::instant), by, reason, isLocked)

internal fun throng.ffi.ReportedMessage.toApi() =
    ReportedMessage(
        channel,
        place.toApi(),
        instant(reportedMs),
        reasons.map { ReportReason.valueOf(it.uppercase()) },
        sender,
        versions.map { ReportedVersion(instant(it.reportedMs), it.body, it.isTruncated) },
        contentType,
        attachments.map { it.toApi() },
    )
