# SPDX-License-Identifier: Apache-2.0
# A Sidekiq worker that also enqueues a job for each line of its input, and exits at the end of it.
require_relative "persistence"
$stdout.sync = true

class Work
  include Sidekiq::Job

  def perform(number) = print("done #{number}\n")
end

Sidekiq.configure_server do |config|
  config.redis = VALKEY
  config.on(:startup) do
    Thread.new do
      $stdin.each_line(chomp: true) do |line|
        Work.perform_async(line)
        print "enqueued #{line}\n"
      rescue RedisClient::Error => error
        print "rejected #{line} #{error}\n"
      end
      exit!
    end
  end
end
