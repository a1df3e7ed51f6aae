package throng.android

import android.content.Context
import android.util.Log
import androidx.work.Constraints
import androidx.work.CoroutineWorker
import androidx.work.ExistingWorkPolicy
import androidx.work.ListenableWorker
import androidx.work.NetworkType
import androidx.work.OneTimeWorkRequest
import androidx.work.WorkManager
import androidx.work.WorkerParameters
import androidx.work.await
import kotlinx.coroutines.CancellationException
import kotlinx.coroutines.withTimeoutOrNull
import throng.ThrongException
import kotlin.time.Duration.Companion.minutes

/** Schedules at most one job of each kind. Each waits for a network, and retries with WorkManager's exponential backoff from 30 s to 5 h. */
internal class BackgroundWork(
    private val context: Context,
) {
    /** With [replace], it ends the backoff of an earlier job, and is not lost to one that is just finishing. */
    suspend fun flushOutbox(replace: Boolean) =
        schedule("throng.outbox", OutboxWorker::class.java, if (replace) ExistingWorkPolicy.REPLACE else ExistingWorkPolicy.KEEP)

    suspend fun registerDevice() = schedule("throng.device", DeviceWorker::class.java, ExistingWorkPolicy.REPLACE)

    suspend fun cancel() {
        WorkManager.getInstance(context).cancelAllWorkByTag(TAG).await()
    }

    private suspend fun schedule(name: String, worker: Class<out ListenableWorker>, policy: ExistingWorkPolicy) {
        val request = OneTimeWorkRequest.Builder(worker).setConstraints(Constraints(NetworkType.CONNECTED)).addTag(TAG)
        WorkManager.getInstance(context).enqueueUniqueWork(name, policy, request.build()).await()
    }
}

internal class OutboxWorker(
    context: Context,
    parameters: WorkerParameters,
) : CoroutineWorker(context, parameters) {
    // Android stops a job after ten minutes.
    override suspend fun doWork() = attempt { (Throng.instance.client()?.flush(9.minutes) ?: 0) == 0 }
}

internal class DeviceWorker(
    context: Context,
    parameters: WorkerParameters,
) : CoroutineWorker(context, parameters) {
    override suspend fun doWork() = attempt { withTimeoutOrNull(1.minutes) { register() } != null }

    private suspend fun register() {
        val push = Throng.instance.pushRegistration() ?: return
        val (language, hidePreviews, threadBadge) = push.options
        Throng.instance.withConnection { it.registerDevice(push.provider, push.token, language, hidePreviews, push.p256dh, push.auth, threadBadge) }
    }
}

/** A local failure, such as a full disk, is retried. After a permanent refusal, the next sign-in or start of the app schedules the job again. */
private inline fun attempt(isDone: () -> Boolean): ListenableWorker.Result =
    try {
        if (isDone()) ListenableWorker.Result.success() else ListenableWorker.Result.retry()
    } catch (cancelled: CancellationException) {
        throw cancelled
    } catch (error: Exception) {
        Log.w(TAG, "background work has failed", error)
        val isPermanent = error is ThrongException && !error.isTemporary && error.code != "local"
        if (isPermanent) ListenableWorker.Result.failure() else ListenableWorker.Result.retry()
    }
